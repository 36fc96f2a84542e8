// `kvorum/rate-limit`: a store for hono-rate-limiter and express-rate-limit.
//
// Windows begin at multiples of their length, and each has its own counters: PREFIX LENGTH/NUMBER/KEY.
// So a hit is one increment, and knows when its window ends without asking. Each limiter must name
// its prefix, or page views would use up logins.

import { TEXT } from '../client/option-types.js';
import { shown } from '../client/options.js';
import { Keys } from './keys.js';

/** @import { Clients } from './keys.js' */
/** @import { RateLimitStore } from './rate-limit.js' */

/** How far the clocks of two callers may differ before a counter expires within its window. */
const SKEW_SECONDS = 2;
const NO_LIMITER = 'a rateLimitStore works once a rate limiter has got it';
const SHARED = 'rate limiters with different windows each need a rateLimitStore of their own';
const NO_PREFIX =
  "give each rate limiter a prefix, as in rateLimitStore(etcd, { prefix: 'rate/login/' }); only limiters with the same one count together";

/**
 * @param {Clients} etcd
 * @param {{ prefix?: string, stores?: number }} [options]
 * @returns {RateLimitStore}
 */
export function rateLimitStore(etcd, options = {}) {
  const keys = new Keys('rateLimitStore', etcd, options, '', { prefix: TEXT });
  const { prefix } = options;
  if (!prefix) throw new TypeError(NO_PREFIX);
  /** @type {{ windowMs: number, folder: string } | { refusal: string }} */
  let state = { refusal: NO_LIMITER };
  /** The end of the window of this store's last hit. */
  let hitUntil = 0;
  let passesOnError = false;

  function settings() {
    if ('refusal' in state) throw new TypeError(state.refusal);
    return state;
  }

  /**
   * The counter of a key in the present window.
   *
   * @param {string} key
   */
  function counterOf(key) {
    const { windowMs, folder } = settings();
    const now = Date.now();
    const number = Math.floor(now / windowMs);
    const end = (number + 1) * windowMs;
    const ttl = Math.ceil((end - now) / 1000) + SKEW_SECONDS;
    return { name: `${folder}${number}/${key}`, ttl, resetTime: new Date(end) };
  }

  return {
    localKeys: false,
    // express-rate-limit tells by this whether two limiters count a request twice.
    get prefix() {
      return prefix + ('folder' in state ? state.folder : '');
    },
    init(
      /** @type {{ windowMs: number, passOnStoreError?: boolean }} */ {
        windowMs,
        passOnStoreError,
      },
    ) {
      passesOnError ||= passOnStoreError === true;
      if (!Number.isFinite(windowMs) || windowMs < 1)
        throw new RangeError(`windowMs is at least 1, and not ${shown(windowMs)}`);
      const folder = `${windowMs}/`;
      const isFree = 'folder' in state ? state.folder === folder : state.refusal === NO_LIMITER;
      // express-rate-limit only logs an error of `init`, so the hits have to fail too.
      state = isFree ? { windowMs, folder } : { refusal: SHARED };
      settings();
    },
    async get(key) {
      const { name, resetTime } = counterOf(key);
      const [kv] = (await keys.of(key).get(name)).kvs;
      return kv && { totalHits: Math.max(Number(kv.value), 0), resetTime };
    },
    async increment(key) {
      // Such a limiter would let every request through if its hits failed.
      if ('refusal' in state && passesOnError)
        return { totalHits: Number.MAX_SAFE_INTEGER, resetTime: new Date() };
      const { name, ttl, resetTime } = counterOf(key);
      hitUntil = resetTime.getTime();
      return { totalHits: Math.max(await keys.of(key).increment(name, { ttl }), 1), resetTime };
    },
    async decrement(key) {
      const { name, ttl, resetTime } = counterOf(key);
      // The call does not say which hit it takes back; only a store for one request knows its window.
      if (hitUntil !== resetTime.getTime()) return;
      const store = keys.of(key);
      if ((await store.increment(name, { by: -1, ttl })) < 0) await store.increment(name, { ttl });
    },
    async resetKey(key) {
      await keys.of(key).delete(counterOf(key).name);
    },
    async resetAll() {
      await keys.deleteAll(settings().folder);
    },
  };
}
