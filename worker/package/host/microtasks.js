// The microtasks of members on their caller's thread. A member answers a read within microtasks, so a
// loop of reads would stop all timers: the caller's, and those by which leases expire.

import { nextTurn } from '../client/time.js';

/** @import { MemberClock } from '../client/time.js' */

/** The longest time for which a streak (consecutive microtasks) may block the event loop. */
const MAX_STREAK_MS = 10;
/** The most microtasks in a row, because the time stands still in workerd and on a test's clock. */
export const MAX_STREAK = 32;
/**
 * A streak of up to this length never yields, so that a slow machine does not reorder single calls.
 */
export const MIN_STREAK = 4;

/**
 * Returns a function like `queueMicrotask`, which uses an event of the clock instead once its
 * microtasks have held up the event loop for too long.
 *
 * @param {Pick<MemberClock, 'now' | 'soon'>} clock
 * @returns {(then: () => void) => void}
 */
export function yieldingMicrotasks(clock) {
  let [streak, deadline] = [0, 0];
  return (then) => {
    streak += 1;
    if (streak === 1) {
      deadline = clock.now() + MAX_STREAK_MS;
      nextTurn(() => (streak = 0));
    }
    const isShort = streak <= MIN_STREAK || (streak <= MAX_STREAK && clock.now() < deadline);
    if (isShort) microtask(then);
    else clock.soon(then);
  };
}

/**
 * Node's `queueMicrotask` makes an `AsyncResource` for each call.
 *
 * @param {() => void} then
 */
export function microtask(then) {
  Promise.resolve().then(then);
}
