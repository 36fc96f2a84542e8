/**
 * Sessions of Better Auth.
 * ```js
 * const auth = betterAuth({ ...options, secondaryStorage: secondaryStorage(etcd) });
 * ```
 * @module kvorum/better-auth
 */

import type { Client } from '../index.js';

/** What Better Auth takes as its option `secondaryStorage`. Times are in seconds. */
export interface SecondaryStorage {
  get(key: string): Promise<string | null>;
  getAndDelete(key: string): Promise<string | null>;
  increment(key: string, ttl: number): Promise<number>;
  set(key: string, value: string, ttl?: number): Promise<void>;
  delete(key: string): Promise<void>;
}

/** Spreads the keys over this many `stores`, from 1 to 256. Another number finds other keys. */
export function secondaryStorage(
  storeAt: (index: number) => Client, options: { stores: number; prefix?: string },
): SecondaryStorage;
/** Keeps Better Auth's sessions, codes and rate limits below `prefix`; by default `auth/`. */
export function secondaryStorage(etcd: Client, options?: { prefix?: string }): SecondaryStorage;
