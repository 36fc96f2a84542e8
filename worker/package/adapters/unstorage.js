// `kvorum/unstorage`: a driver for unstorage. Its key `users:ann` is the key PREFIX`users/ann`.

import { Code } from '../client/error.js';
import { keysBelow } from './keys.js';

/** @typedef {import('./unstorage.js').Driver} Driver */
/** @typedef {import('../index.js').Watch} Watch */

/** @param {string} key */
const toEtcd = (key) => key.replaceAll(':', '/');

/** Whether unstorage can name a key, which other clients may have put. @param {string} key */
const isNameable = (key) => !/[:\\?]|(^|\/)\.{0,2}(\/|$)/.test(key);

/** @param {unknown} error */
const logError = (error) =>
  console.error('kvorum: a watch of unstorage has missed changes:', error);

/** @type {typeof import('./unstorage.js').driver} */
export function driver(etcd, options = {}) {
  const keys = keysBelow('driver', etcd, options, 'storage/', ['ttl', 'onError']);
  const { onError = logError } = options;
  /** @type {Set<AbortController>} */
  const watches = new Set();

  /** @type {Driver['setItemRaw']} */
  async function put(key, value, { ttl = options.ttl } = {}) {
    // As in unstorage's own drivers, the time 0 is no limit.
    await keys.put(toEtcd(key), value, { ttl: ttl ? Math.ceil(ttl) : undefined });
  }

  /**
   * @param {Watch} first
   * @param {AbortSignal} signal
   * @param {Parameters<Driver['watch']>[0]} hear
   */
  async function follow(first, signal, hear) {
    for (let watch = first; ; watch = keys.watch('', { prefix: true, signal })) {
      try {
        for await (const { type, key } of watch) {
          if (!isNameable(key)) continue;
          // A listener that throws must not end the watch.
          queueMicrotask(() =>
            hear(type === 'put' ? 'update' : 'remove', key.replaceAll('/', ':')),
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
    getInstance: () => etcd,
    hasItem: async (key) => (await keys.get(toEtcd(key), { countOnly: true })).count > 0,
    getItem: async (key) => (await keys.get(toEtcd(key))).kvs[0]?.value ?? null,
    getItemRaw: async (key) => (await keys.get(toEtcd(key), { bytes: true })).kvs[0]?.value ?? null,
    setItem: put,
    setItemRaw: put,
    async removeItem(key) {
      await keys.delete(toEtcd(key));
    },
    async getKeys(base = '') {
      const found = [];
      for await (const { key } of keys.list(toEtcd(base), { keysOnly: true }))
        if (isNameable(key)) found.push(key.replaceAll('/', ':'));
      return found;
    },
    async clear(base = '') {
      await keys.delete(toEtcd(base), { prefix: true });
    },
    async watch(hear) {
      const over = new AbortController();
      const watch = keys.watch('', { prefix: true, signal: over.signal });
      await watch.ready;
      watches.add(over);
      follow(watch, over.signal, hear);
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
