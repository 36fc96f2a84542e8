// `kvorum/better-auth`: Better Auth's secondary storage, for its sessions, codes and rate limits.

import { keysBelow } from './keys.js';

/** @type {typeof import('./better-auth.js').secondaryStorage} */
export function secondaryStorage(etcd, options = {}) {
  const keys = keysBelow('secondaryStorage', etcd, options, 'auth/');
  return {
    get: async (key) => (await keys.get(key)).kvs[0]?.value ?? null,
    getAndDelete: async (key) => (await keys.take(key)) ?? null,
    increment: (key, ttl) => keys.increment(key, { ttl: Math.max(Math.ceil(ttl), 1) }),
    async set(key, value, ttl) {
      if (ttl === undefined || ttl === null) await keys.put(key, value);
      else if (ttl > 0) await keys.put(key, value, { ttl: Math.ceil(ttl) });
      // Better Auth gives the time 0 to a session that has just expired.
      else await keys.delete(key);
    },
    async delete(key) {
      await keys.delete(key);
    },
  };
}
