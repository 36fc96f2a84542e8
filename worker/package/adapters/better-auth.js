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
/** With the option `stores`, each store has that number under this key. */
const STORES_KEY = 'kvorum/stores';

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
 * Reads a value, unless its store was used with another number of stores. A session could then be in
 * reach while the list by which it is revoked is not.
 *
 * @param {import('../index.js').Client} store
 * @param {string} name
 * @param {number} stores
 */
async function getSpread(store, name, stores) {
  const { responses } = await store.txn({ then: [{ get: name }, { get: STORES_KEY }] });
  const [value, recorded] = responses.map((answer) => Object(answer).kvs[0]?.value);
  if (recorded !== undefined && recorded !== `${stores}`) {
    throw new Error(
      `secondaryStorage has stores: ${stores}, but its keys were spread over ${recorded}, so a session could escape its revocation. Restore that number, or change prefix, which signs everybody out`,
    );
  }
  // A full store must still serve its sessions.
  if (recorded === undefined && value !== undefined)
    await store.put(STORES_KEY, `${stores}`).catch(() => {});
  return value;
}

/**
 * @param {Clients} etcd
 * @param {{ prefix?: string, stores?: number }} [options]
 * @returns {SecondaryStorage}
 */
export function secondaryStorage(etcd, options = {}) {
  const keys = new Keys('secondaryStorage', etcd, options, 'auth/');
  return {
    async get(key) {
      const [store, name] = [keys.of(key), await nameOf(key)];
      if (options.stores) return (await getSpread(store, name, options.stores)) ?? null;
      return (await store.get(name)).kvs[0]?.value ?? null;
    },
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
