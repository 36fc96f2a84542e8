// What the platform does to alarms beyond its documentation.

/** An alarm may be a minute late. */
const LOST_MS = 90_000;

/**
 * Whether an alarm is so late that it will not ring, although `getAlarm` still returns it.
 *
 * @param {number} at
 */
export const isLost = (at) => Date.now() - at > LOST_MS;
