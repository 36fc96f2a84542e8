// Syncs of a single member in memory. They wait for no disk, so a turn of the event loop for each
// would be a large part of a put.

import { REAL_TIME } from '../client/time.js';
import { microtask } from './microtasks.js';

/** @import { MemberClock } from '../client/time.js' */

/**
 * For this long after an event, syncs run without one. Then the caller's timers and sockets go
 * first.
 */
const PROMPT_MS = 1;
/** The most syncs after one event, because the time stands still in workerd and in some tests. */
export const PROMPT_SYNCS = 32;

/**
 * Returns a host's clock whose syncs are microtasks, as long as that does not hold up the event loop.
 *
 * @param {MemberClock} clock
 * @param {() => number} realNow
 */
export function withPromptSyncs(clock, realNow = REAL_TIME.now) {
  let [until, left] = [0, 0];
  return {
    now: () => clock.now(),
    /** @param {() => void} then @param {number} ms */
    setTimeout: (then, ms) => clock.setTimeout(then, ms),
    /** @param {unknown} timer */
    clearTimeout: (timer) => clock.clearTimeout(timer),
    microtask: clock.microtask,
    /** @param {() => void} then @param {string} what */
    soon(then, what) {
      if (what === 'sync' && left > 0 && realNow() < until) {
        left -= 1;
        microtask(then);
        return;
      }
      clock.soon(() => {
        until = realNow() + PROMPT_MS;
        left = PROMPT_SYNCS;
        then();
      });
    },
  };
}
