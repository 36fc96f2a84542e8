// The limits of a token: the size of a value, and its writes a second.

import { toBase64 } from '../../client/bytes.js';
import { Code, EtcdError } from '../../client/error.js';
import { CHECKED_LATER } from '../../client/option-types.js';
import { checkOptions, shown } from '../../client/options.js';
import { bytesOf } from './calls.js';

/** @import { TokenLimits } from '../index.js' */
/** @import { PresenceRegistry } from './presence-registry.js' */

const HOLDER_CHARACTERS = 256;
/**
 * Under `valueBytes`, keys are limited to this size or to that limit, whichever is larger.
 * Otherwise a client could put its data into the key.
 */
const KEY_BYTES = 4096;
/**
 * Matches the calls that keep or release leases, locks and presences. They have a rate limit of
 * their own, so that writes cannot starve them.
 */
const UPKEEP = /\/(grant|keepalive|timetolive|revoke|unlock|resign|leave)$/;
/**
 * The rate limit of those calls: its multiple of the write rate, and its minimum. A put with a
 * `ttl` needs a grant, and perhaps a revocation.
 */
const [UPKEEP_PER_WRITE, UPKEEP_MIN] = [2, 10];
/** The time in which an empty token bucket refills. */
const FILL_MS = 1000;

/** @param {string} name @param {number} limit @param {string} excess */
const exceeded = (name, limit, excess) =>
  new EtcdError(Code.ResourceExhausted, `kvorum: the token's ${name} is ${limit}, and ${excess}`);

/** @param {any} limits @param {unknown} access @returns {TokenLimits} */
export function checkLimits(limits, access) {
  checkOptions('limits', limits, {
    valueBytes: CHECKED_LATER,
    writesPerSecond: CHECKED_LATER,
    holder: CHECKED_LATER,
  });
  if (access === 'admin') throw new TypeError("the access 'admin' has no limits");
  const { valueBytes, writesPerSecond, holder } = limits;
  for (const [name, least] of Object.entries({ valueBytes: 0, writesPerSecond: 1 })) {
    if (name in limits && !(Number.isSafeInteger(limits[name]) && limits[name] >= least)) {
      const given = shown(limits[name]);
      throw new TypeError(`${name} is a whole number, at least ${least}, and not ${given}`);
    }
  }
  if ('holder' in limits && (typeof holder !== 'string' || holder.length > HOLDER_CHARACTERS))
    throw new TypeError(`holder is a text of at most ${HOLDER_CHARACTERS} characters`);
  return { valueBytes, writesPerSecond, holder };
}

/**
 * The decoded size of a field in base64, which may have line breaks and padding.
 *
 * @param {unknown} field
 */
function sizeOf(field = '') {
  if (typeof field !== 'string')
    throw new EtcdError(Code.InvalidArgument, 'a value in the request is not in base64');
  return Math.floor((field.replace(/[\s=]/g, '').length * 3) / 4);
}

/**
 * Throws if a write is larger than its token allows.
 *
 * @param {TokenLimits | undefined} limits
 * @param {{ key?: unknown, name?: unknown, value?: unknown }} write its fields in base64
 */
export function checkSize(limits, { key, name, value }) {
  const limit = limits?.valueBytes;
  if (limit === undefined) return;
  const [keyBytes, valueBytes] = [sizeOf(key ?? name), sizeOf(value)];
  if (valueBytes > limit) throw exceeded('valueBytes', limit, `a value has ${valueBytes} bytes`);
  if (keyBytes > Math.max(limit, KEY_BYTES))
    throw exceeded('valueBytes', limit, `a key has ${keyBytes} bytes`);
}

/** A token bucket for each holder that has written within the last second. */
export class Rates {
  /**
   * The buckets, the least recently used first.
   *
   * @type {Map<string, { left: number, at: number }>}
   */
  #buckets = new Map();
  #registry;

  /** @param {PresenceRegistry} registry */
  constructor(registry) {
    this.#registry = registry;
  }

  /**
   * The time until a holder may write again.
   *
   * @param {TokenLimits} [limits]
   */
  waitMs({ writesPerSecond: rate, holder } = {}) {
    const bucket = this.#buckets.get(`false ${rate} ${holder}`);
    if (!rate || !bucket || bucket.left >= 1) return 0;
    return Math.max(
      0,
      Math.floor(((1 - bucket.left) * FILL_MS) / rate) + 1 + bucket.at - Date.now(),
    );
  }

  /**
   * Counts a write, or throws if its holder has none left.
   *
   * @param {TokenLimits | undefined} limits
   * @param {string} path
   * @param {{ resumes?: unknown, key?: unknown }} request
   */
  charge(limits, path, { resumes, key }) {
    const limit = limits?.writesPerSecond;
    if (limit === undefined) return;
    const isReturn = resumes === true && this.#registry.has(toBase64(bytesOf(key)));
    const upkeep = isReturn ? 'presence' : UPKEEP.test(path) && 'leases';
    const rate = upkeep ? Math.max(UPKEEP_PER_WRITE * limit, UPKEEP_MIN) : limit;
    const [name, now] = [`${upkeep} ${rate} ${limits?.holder}`, Date.now()];
    for (const [other, { at }] of this.#buckets) {
      if (now - at < FILL_MS) break;
      this.#buckets.delete(other);
    }
    const { left, at } = this.#buckets.get(name) ?? { left: rate, at: now };
    const filled = Math.min(rate, left + (Math.max(now - at, 0) * rate) / FILL_MS);
    if (filled < 1) {
      const calls = upkeep ? `its ${rate} calls a second for ${upkeep} are` : 'they are';
      throw exceeded('writesPerSecond', limit, `${calls} used up; nothing was written`);
    }
    this.#buckets.delete(name);
    this.#buckets.set(name, { left: filled - 1, at: now });
  }
}
