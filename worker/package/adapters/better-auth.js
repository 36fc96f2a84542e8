// `kvorum/better-auth`: Better Auth's secondary storage, for its sessions, codes and rate limits.

import { toBase64 } from '../client/bytes.js';
import { keysBelow } from './keys.js';

/** The longest key that is stored as it is. Those of the rate limit have any path that a caller sends. */
const KEY_CHARACTERS = 200;

/** @param {string} key */
async function shortened(key) {
  if (key.length <= KEY_CHARACTERS) return key;
  const hash = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(key));
  return `sha256/${toBase64(new Uint8Array(hash))}`;
}

/** @type {typeof import('./better-auth.js').secondaryStorage} */
export function secondaryStorage(etcd, options = {}) {
  const keys = keysBelow('secondaryStorage', etcd, options, 'auth/');
  return {
    get: async (key) => (await keys.get(await shortened(key))).kvs[0]?.value ?? null,
    getAndDelete: async (key) => (await keys.take(await shortened(key))) ?? null,
    increment: async (key, ttl) =>
      keys.increment(await shortened(key), { ttl: Math.max(Math.ceil(ttl), 1) }),
    async set(key, value, ttl) {
      if (ttl === undefined || ttl === null) await keys.put(await shortened(key), value);
      else if (ttl > 0) await keys.put(await shortened(key), value, { ttl: Math.ceil(ttl) });
      // Better Auth gives the time 0 to a session that has just expired.
      else await keys.delete(await shortened(key));
    },
    async delete(key) {
      await keys.delete(await shortened(key));
    },
  };
}
