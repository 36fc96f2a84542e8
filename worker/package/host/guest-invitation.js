// Gets a guest's invitation from its option `join`, which is a link or a function that returns one.

import { abortable } from '../client/abortable.js';
import { Code, EtcdError } from '../client/error.js';
import { shown } from '../client/options.js';
import { REAL_TIME } from '../client/time.js';
import { invited } from './host.js';

/** @import { OpenOptions } from '../index.js' */
/** @import { Address } from './guest-directory.js' */

/**
 * The bounds of the back-off between requests for an invitation, and between attempts to rejoin.
 */
export const FIRST_PAUSE_MS = 1000;
export const LAST_PAUSE_MS = 60_000;
const LINK = /[#&?]join=/;

/**
 * Wraps a client's function `join` with a back-off: after a failure, it returns the same result for
 * a growing time. The function may prompt the user, and a shared directory retries a failed start,
 * which would otherwise prompt again and again.
 *
 * @param {OpenOptions['join']} join
 */
export function paced(join, now = REAL_TIME.now) {
  if (typeof join !== 'function') return join;
  /** @type {Promise<string>} */
  let answer;
  let [pauseMs, pausedUntil] = [0, 0];
  const fail = () => {
    pauseMs = Math.min(4 * pauseMs || FIRST_PAUSE_MS, LAST_PAUSE_MS);
    pausedUntil = now() + pauseMs;
  };
  return () => {
    if (now() < pausedUntil) return answer;
    answer = Promise.resolve().then(join);
    answer.then((link) => (LINK.test(link) ? (pauseMs = 0) : fail()), fail);
    return answer;
  };
}

/**
 * @param {OpenOptions['join']} join
 * @param {AbortSignal} [signal]
 * @returns {Promise<Address & { invitation: string }>}
 */
export async function invitationOf(join, signal) {
  if (typeof join !== 'function') return addressOf(`${join}`);
  const link = await abortable(Promise.resolve().then(join), signal).catch((cause) => {
    signal?.throwIfAborted();
    const text = `kvorum: this member needs an invitation, and the function join has failed: ${cause?.message ?? cause}`;
    throw new EtcdError(Code.Unavailable, text, { cause });
  });
  if (!LINK.test(link))
    throw new TypeError(
      `the function join has returned no invitation link, but ${shown(link).slice(0, 100)}`,
    );
  return addressOf(link);
}

/** @param {string} link @returns {Address & { invitation: string }} */
function addressOf(link) {
  const address = /** @type {any} */ (invited(link));
  const user = new URLSearchParams(new URL(link).hash.slice(1)).get('user');
  return user ? { ...address, user } : address;
}
