// Lets a client that is closed finish the writes that were called before.

import { REAL_TIME } from './time.js';

/**
 * The wait ends after so many ticks without an answer. A tab may be frozen, so time is not counted. A
 * write that a server loses with its leader times out after seven seconds, and the next ones then succeed.
 */
const SILENT_TICKS = 8;
const TICK_MS = 1000;

/**
 * Resolves when the writes that a session has now have ended, or answers have ceased. Returns nothing
 * if it has none. The timers are real, because a test may never advance its clock.
 *
 * @param {import('./session.js').Session} session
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
