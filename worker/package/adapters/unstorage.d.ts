/**
 * A driver for unstorage.
 * ```js
 * const storage = createStorage({ driver: driver(etcd) });
 * ```
 * @module kvorum/unstorage
 */

import type { Data, Client } from '../index.js';

export interface DriverOptions {
  /** What all keys begin with; by default `storage/`. `clear()` deletes all keys below it. */
  prefix?: string;
  /** The seconds after which an item is deleted, unless `setItem` has a `ttl` of its own. */
  ttl?: number;
  /** Hears that a watch has missed changes, or has ended. By default the error is logged. */
  onError?(error: unknown): void;
}

/** What unstorage takes as a driver. */
export interface Driver {
  name: string;
  flags: { ttl: boolean };
  options: DriverOptions;
  /** The client; with several stores, that of the first. */
  getInstance(): Client;
  hasItem(key: string): Promise<boolean>;
  getItem(key: string): Promise<string | null>;
  getItemRaw(key: string): Promise<Uint8Array | null>;
  setItem(key: string, value: string, options?: { ttl?: number }): Promise<void>;
  setItemRaw(key: string, value: Data, options?: { ttl?: number }): Promise<void>;
  getItems?(items: { key: string }[]): Promise<{ key: string; value: string | null }[]>;
  setItems?(items: { key: string; value: string; options?: { ttl?: number } }[]): Promise<void>;
  removeItem(key: string): Promise<void>;
  getKeys(base?: string): Promise<string[]>;
  clear(base?: string): Promise<void>;
  watch(hear: (event: 'update' | 'remove', key: string) => unknown): Promise<() => void>;
  /** Ends the watches, and leaves the client open. */
  dispose(): void;
}

/** Spreads the items over this many `stores`, from 1 to 256. Another number finds other items. */
export function driver(
  storeAt: (index: number) => Client, options: DriverOptions & { stores: number },
): Driver;
/** A driver for `createStorage({ driver })` or `mount`. */
export function driver(etcd: Client, options?: DriverOptions): Driver;
