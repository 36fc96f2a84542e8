// `kvorum/better-auth`: Better Auth's secondary storage, for its sessions, codes and rate limits.

import { toBase64 } from '../client/bytes.js';
import { isKind } from '../client/error-kinds.js';
import { Keys } from './keys.js';

/** @import { SecondaryStorage } from './better-auth.js' */
/** @import { Clients } from './keys.js' */

/**
 * The longest key that is stored as it is. Those of the rate limit have any path that a caller
 * sends.
 */
const KEY_CHARACTERS = 200;

// Better Auth writes the keys below before it deletes a session, and keeps the session if that fails.
/**
 * A user's list of sessions, and the time before which all are revoked. Neither needs to expire.
 */
const OF_USER = /^(active-sessions|revoked-sessions-before)-/;
/**
 * The counters of the rate limit, `ADDRESS|PATH`, for the paths that end sessions and check no
 * password.
 */
const ENDS_SESSIONS =
  /^[^|]*\|\/(sign-out|revoke-(session|sessions|other-sessions)|multi-session\/revoke|admin\/(revoke-user-sessions?|ban-user|remove-user|stop-impersonating))$/;

/**
 * The name under which a key is stored. etcd has no empty key, but a caller may send an empty
 * token.
 *
 * @param {string} key
 */
async function nameOf(key) {
  if (key !== '' && key.length <= KEY_CHARACTERS) return key;
  const hash = await crypto.subtle.digest('SHA-256', new TextEncoder().encode(key));
  return `sha256/${toBase64(new Uint8Array(hash))}`;
}

/**
 * @param {Clients} etcd
 * @param {{ prefix?: string, stores?: number }} [options]
 * @returns {SecondaryStorage}
 */
export function secondaryStorage(etcd, options = {}) {
  const keys = new Keys('secondaryStorage', etcd, options, 'auth/');
  return {
    get: async (key) => (await keys.of(key).get(await nameOf(key))).kvs[0]?.value ?? null,
    getAndDelete: async (key) => (await keys.of(key).take(await nameOf(key))) ?? null,
    async increment(key, ttl) {
      try {
        return await keys
          .of(key)
          .increment(await nameOf(key), { ttl: Math.max(Math.ceil(ttl), 1) });
      } catch (error) {
        if (isKind(error, 'TooManyTtls') && ENDS_SESSIONS.test(key)) return 1;
        throw error;
      }
    },
    async set(key, value, ttl) {
      const name = await nameOf(key);
      try {
        if (ttl === undefined || ttl === null) await keys.of(key).put(name, value);
        else if (ttl > 0) await keys.of(key).put(name, value, { ttl: Math.ceil(ttl) });
        // Better Auth gives the time 0 to a session that has just expired.
        else await keys.of(key).delete(name);
      } catch (error) {
        if (!isKind(error, 'TooManyTtls') || !OF_USER.test(key)) throw error;
        await keys.of(key).put(name, value);
      }
    },
    async delete(key) {
      await keys.of(key).delete(await nameOf(key));
    },
  };
}
