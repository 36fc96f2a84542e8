/**
 * Counters for rate limiters.
 * ```js
 * app.use(rateLimit({ windowMs: 60_000, limit: 100, store: rateLimitStore(etcd, { prefix: 'rate/pages/' }) }));
 * ```
 * @module kvorum/rate-limit
 */

import type { Client } from '../index.js';

export interface Hits {
  totalHits: number;
  /** The end of the window. */
  resetTime: Date;
}

/** What hono-rate-limiter and express-rate-limit take as their option `store`. */
export interface RateLimitStore {
  localKeys: boolean;
  prefix: string;
  init(limiter: { windowMs: number; limit?: unknown }): void;
  get(key: string): Promise<Hits | undefined>;
  increment(key: string): Promise<Hits>;
  decrement(key: string): Promise<void>;
  resetKey(key: string): Promise<void>;
  resetAll(): Promise<void>;
}

/** Spreads the counters over this many `stores`, from 1 to 256. Another number finds other counters. */
export function rateLimitStore(
  storeAt: (index: number) => Client, options: { stores: number; prefix: string },
): RateLimitStore;
/** Counts hits below `prefix`. Only rate limiters with the same `prefix` and `windowMs` share their counters. */
export function rateLimitStore(etcd: Client, options: { prefix: string }): RateLimitStore;
