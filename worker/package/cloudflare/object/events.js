// Divides long work in a Durable Object into steps, between which its calls are answered.

import { REAL_TIME } from '../../client/time.js';

/**
 * Lets the calls that wait run first. In workerd only a timer does that: a `MessageChannel` and
 * `storage.sync()` do not. The clock stands still while code runs, so steps are bounded by size.
 *
 * @returns {Promise<void>}
 */
export const nextEvent = () => new Promise((resolve) => REAL_TIME.setTimeout(resolve, 0));

/** Waits for a promise, and returns whether it has settled in time. @param {Promise<unknown>} promise @param {number} ms @returns {Promise<boolean>} */
export const settlesWithin = (promise, ms) =>
  new Promise((resolve) => {
    const timer = REAL_TIME.setTimeout(() => resolve(false), ms);
    const settle = () => {
      REAL_TIME.clearTimeout(timer);
      resolve(true);
    };
    promise.then(settle, settle);
  });
