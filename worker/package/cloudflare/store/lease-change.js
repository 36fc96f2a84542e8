// Determines whether a put makes an existing key expire sooner. The store's rule checks such a put
// as a deletion too, because the expiry itself is never checked.

import { Code, EtcdError } from '../../client/error.js';

/** The lease of all keys of presence: the word "presence" in ASCII. */
export const PRESENCE_LEASE = `${0x70726573656e6365n}`;
const NO_LEASE = '0';
const NEW_SECONDS = 2;

/** @typedef {(ID: string) => Promise<{ TTL?: string, grantedTTL?: string }>} TimeToLive */

/**
 * @param {string} before the key's lease
 * @param {string} after the lease that the put gives it
 * @param {TimeToLive} timeToLive
 * @param {string[]} [grantedForWrite] the leases that the store has granted for the `ttl` of this write
 */
export async function shortensLife(before, after, timeToLive, grantedForWrite) {
  if (after === NO_LEASE || after === before) return false;
  // A key of presence ends with its socket, however long its lease lasts.
  if (before === NO_LEASE || after === PRESENCE_LEASE) return true;
  const next = secondsOf(await timeToLive(after));
  if (next.left < 0) throw new EtcdError(Code.NotFound, 'etcdserver: requested lease not found');
  const last = secondsOf(await timeToLive(before));
  // The remaining time is in whole seconds, so a lease that reports the same time may end sooner.
  // That is harmless for a fresh lease with at least the same TTL. But a series of puts with older
  // leases could shorten the key's life step by step.
  const isNew = grantedForWrite?.includes(after) || next.left >= next.granted - NEW_SECONDS;
  return isNew && next.granted >= last.granted ? false : next.left <= last.left;
}

/** @param {Awaited<ReturnType<TimeToLive>>} answer */
const secondsOf = ({ TTL = '0', grantedTTL = '0' }) => ({
  left: Number(TTL),
  granted: Number(grantedTTL),
});
