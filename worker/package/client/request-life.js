// Tells whether the work of a Worker's request still runs. The platform drops a request's timers and
// connections when it ends, and calls no function that could say so to later requests.

import { REAL_TIME } from './time.js';

const BEAT_MS = 250;
/** After this time without a beat, the request has ended. */
const SILENCE_MS = 4 * BEAT_MS;

export class RequestLife {
  #beatAt = 0;

  /** @param {AbortSignal} signal ends the beats */
  constructor(signal) {
    const beat = () => {
      if (signal.aborted) return;
      this.#beatAt = Date.now();
      REAL_TIME.setTimeout(beat, BEAT_MS);
    };
    beat();
  }

  get hasEnded() {
    return Date.now() - this.#beatAt > SILENCE_MS;
  }
}
