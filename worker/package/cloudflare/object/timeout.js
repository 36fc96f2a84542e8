// A wait with a time limit.

import { REAL_TIME } from '../../client/time.js';

/**
 * Waits for a promise, and returns whether it has settled in time.
 *
 * @param {Promise<unknown>} promise
 * @param {number} ms
 * @returns {Promise<boolean>}
 */
export const settlesWithin = (promise, ms) =>
  new Promise((resolve) => {
    const timer = REAL_TIME.setTimeout(() => resolve(false), ms);
    const settle = () => {
      REAL_TIME.clearTimeout(timer);
      resolve(true);
    };
    promise.then(settle, settle);
  });
