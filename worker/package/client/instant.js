// Measures elapsed time across a sleep of the device, during which the monotonic clock stops.

import { REAL_TIME } from './time.js';

/** @typedef {{ wall: number, steady: number }} Instant a reading of both clocks */

/** @returns {Instant} */
export const instant = () => ({ wall: Date.now(), steady: REAL_TIME.now() });

/**
 * The milliseconds since an instant, by the clock that has advanced more.
 *
 * @param {Instant} then
 */
export const since = ({ wall, steady }) => Math.max(Date.now() - wall, REAL_TIME.now() - steady);
