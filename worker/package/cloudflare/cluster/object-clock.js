// Time for a member of a cluster of Durable Objects.

/** @import { EventLoop } from '../object/event-loop.js' */

/**
 * So many events of a new host run at once: a cluster of one then serves before its first request.
 */
const START_EVENTS = 16;

/**
 * Returns the option `clock` of a `Host`. Its `soon` lets the requests and frames that wait go first,
 * so that they share one flush.
 *
 * @param {EventLoop} loop
 */
export function objectClock(loop) {
  let events = 0;
  return {
    now: () => performance.now(),
    /** @param {() => void} then @param {number} ms */
    setTimeout: (then, ms) => setTimeout(then, ms),
    /** @param {any} timer */
    clearTimeout: (timer) => clearTimeout(timer),
    /** @param {() => void} then */
    soon(then) {
      events += 1;
      if (events <= START_EVENTS) queueMicrotask(then);
      else loop.soon(then);
    },
  };
}
