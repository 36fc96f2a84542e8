// Retries an idempotent step while its server is unavailable, for example during a restart.

import { Code } from './error.js';
import { withOutcome } from './outcome.js';
import { pauses, sleep } from './pauses.js';
import { demandedMs } from './retries.js';

/** @import { Time } from './time.js' */

/** The time after which no further attempt begins. */
export const REPEAT_MS = 10_000;

/**
 * Calls `attempt` again after each error with the code `Unavailable`. The last error has `notApplied`
 * only if no earlier attempt may have been applied.
 *
 * @template T
 * @param {() => Promise<T>} attempt must fail with another error once `signal` is aborted
 * @param {Time} time
 * @param {{ signal?: AbortSignal, withinMs?: number }} [options]
 * @returns {Promise<T>}
 */
export async function repeat(attempt, time, { signal, withinMs = REPEAT_MS } = {}) {
  const deadline = time.now() + withinMs;
  const pause = pauses(time);
  let mayBeApplied = false;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      const { code, notApplied } = Object(error);
      if (code !== Code.Unavailable || time.now() + demandedMs(error) >= deadline)
        throw mayBeApplied && notApplied ? withOutcome(error, false) : error;
      mayBeApplied ||= notApplied === false;
      await sleep(Math.max(pause.next(), demandedMs(error)), time, signal);
    }
  }
}
