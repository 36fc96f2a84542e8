// Lets a closing client finish the writes that were made before `close`.

import { REAL_TIME } from './time.js';

/** @import { Session } from './session.js' */

/**
 * The wait ends after this many ticks without an answer. It counts ticks and not time, because a
 * tab may be frozen. It must exceed seven seconds: a write that a server loses with its leader
 * times out only then, and the next ones succeed.
 */
const SILENT_TICKS = 8;
const TICK_MS = 1000;

/**
 * Resolves when the session's pending writes have settled, or answers have stopped arriving.
 * Returns undefined if there are no such writes. The timers are real, because a test may never
 * advance its clock.
 *
 * @param {Session} session
 * @param {AbortSignal} giveUp
 * @returns {Promise<void> | undefined}
 */
export function finishWrites(session, giveUp) {
  const pending = new Set(session.writes);
  if (pending.size === 0 || giveUp.aborted) return undefined;
  return new Promise((resolve) => {
    let [answers, silentTicks] = [session.writeAnswers, 0];
    const tick = () => {
      silentTicks = answers === session.writeAnswers ? silentTicks + 1 : 0;
      answers = session.writeAnswers;
      if (silentTicks < SILENT_TICKS) timer = REAL_TIME.setTimeout(tick, TICK_MS);
      else end();
    };
    let timer = REAL_TIME.setTimeout(tick, TICK_MS);
    const stopObserving = session.observe((write) => {
      if (write.hasLeft && pending.delete(write) && pending.size === 0) end();
    });
    const end = () => {
      REAL_TIME.clearTimeout(timer);
      stopObserving();
      resolve();
    };
    giveUp.addEventListener('abort', end);
  });
}
