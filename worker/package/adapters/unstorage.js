// `kvorum/unstorage`: a driver for unstorage. Its key `users:ann` is the key PREFIX`users/ann`.

import { FUNCTION, NUMBER } from '../client/option-types.js';
import { toText } from '../client/bytes.js';
import { Code } from '../client/error.js';
import { anySignal } from '../client/signals.js';
import { Keys, keysWith } from './keys.js';

/** @import { Client, Watch } from '../index.js' */
/** @import { Clients } from './keys.js' */
/** @import { DriverOptions } from './unstorage.js' */

/** @typedef {import('./unstorage.js').Driver} Driver */

/**
 * The most requests that one call has under way, and the characters of their values after which
 * none is added.
 */
const [BATCH_ITEMS, BATCH_CHARACTERS] = [32, 256 * 1024];

/** @param {string} key */
const toEtcd = (key) => key.replaceAll(':', '/');

/**
 * Whether unstorage can name a key, which other clients may have put.
 *
 * @param {string} key
 */
const isNameable = (key) => !/[:\\?]|(^|\/)\.{0,2}(\/|$)/.test(key);

/** @param {unknown} error */
const logError = (error) =>
  console.error('kvorum: a watch of unstorage has missed changes:', error);

/**
 * Works through any number of items. unstorage would send all requests at once, which a store refuses.
 *
 * @template {{ key: string, value?: string }} Item
 * @template Result
 * @param {Item[]} items
 * @param {(item: Item) => Promise<Result>} work
 */
async function inBatches(items, work) {
  const results = [];
  while (results.length < items.length) {
    const batch = [];
    let characters = 0;
    for (const item of items.slice(results.length, results.length + BATCH_ITEMS)) {
      batch.push(work(item));
      characters += item.value?.length ?? 0;
      if (characters >= BATCH_CHARACTERS) break;
    }
    results.push(...(await Promise.all(batch)));
  }
  return results;
}

/**
 * @param {Clients} etcd
 * @param {DriverOptions & { stores?: number }} [options]
 * @returns {Driver}
 */
export function driver(etcd, options = {}) {
  const keys = new Keys('driver', etcd, options, 'storage/', { ttl: NUMBER, onError: FUNCTION });
  const { onError = logError } = options;
  /** @type {Set<AbortController>} */
  const watches = new Set();

  /** @param {string} key */
  const storeOf = (key) => keys.of(toEtcd(key));

  /** @type {Driver['getItem']} */
  const getItem = async (key) => (await storeOf(key).get(toEtcd(key))).kvs[0]?.value ?? null;

  /** @type {Driver['setItemRaw']} */
  async function put(key, value, { ttl = options.ttl } = {}) {
    // As in unstorage's own drivers, the time 0 is no limit.
    await storeOf(key).put(toEtcd(key), value, { ttl: ttl ? Math.ceil(ttl) : undefined });
  }

  /**
   * @param {Client} store
   * @param {Watch} first
   * @param {AbortSignal} signal
   * @param {Parameters<Driver['watch']>[0]} listener
   */
  async function follow(store, first, signal, listener) {
    for (let watch = first; ; watch = store.watch('', { prefix: true, signal })) {
      try {
        for await (const { type, key } of watch) {
          if (!isNameable(key)) continue;
          // A listener that throws must not end the watch.
          queueMicrotask(() =>
            listener(type === 'put' ? 'update' : 'remove', key.replaceAll('/', ':')),
          );
        }
        return;
      } catch (error) {
        if (signal.aborted) return;
        onError(error);
        // After a compaction or a restore, later changes can still be watched.
        if (Object(error).code !== Code.OutOfRange) return;
      }
    }
  }

  return {
    name: 'kvorum',
    flags: { ttl: true },
    options,
    getInstance: () => keys.client,
    hasItem: async (key) => (await storeOf(key).get(toEtcd(key), { countOnly: true })).count > 0,
    getItem,
    getItems: (items) => inBatches(items, async ({ key }) => ({ key, value: await getItem(key) })),
    getItemRaw: async (key) =>
      (await storeOf(key).get(toEtcd(key), { bytes: true })).kvs[0]?.value ?? null,
    setItem: put,
    setItemRaw: put,
    async setItems(items) {
      await inBatches(items, (item) => put(item.key, item.value, item.options));
    },
    async removeItem(key) {
      await storeOf(key).delete(toEtcd(key));
    },
    async getKeys(base = '') {
      const lists = keys.all().map(async (store) => {
        const found = [];
        for await (const key of keysWith(store, toEtcd(base))) found.push(toText(key));
        return found;
      });
      const found = (await Promise.all(lists)).flat();
      return found.filter(isNameable).map((key) => key.replaceAll('/', ':'));
    },
    async clear(base = '') {
      await keys.deleteAll(toEtcd(base));
    },
    async watch(listener) {
      const over = new AbortController();
      const started = keys.all().map((store) => {
        // Node warns of many listeners on one signal.
        const signal = anySignal([over.signal]);
        return { store, signal, watch: store.watch('', { prefix: true, signal }) };
      });
      await Promise.all(started.map(({ watch }) => watch.ready)).catch((error) => {
        over.abort();
        throw error;
      });
      watches.add(over);
      for (const { store, signal, watch } of started) follow(store, watch, signal, listener);
      return () => {
        watches.delete(over);
        over.abort();
      };
    },
    dispose() {
      for (const over of watches) over.abort();
      watches.clear();
    },
  };
}
