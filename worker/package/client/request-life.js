// Tells whether the work of a Worker's request still runs. The platform drops a request's timers and
// connections when it ends, and calls no function that could say so to later requests.

import { REAL_TIME } from './time.js';

const BEAT_MS = 250;
/** After this time without a beat, the request has ended. */
const SILENCE_MS = 4 * BEAT_MS;

export class RequestLife {
  #beatAt = Date.now();

  /**
   * @param {{ aborted: boolean }} signal ends the beats
   * @param {() => void} [onBeat] runs within the request
   */
  constructor(signal, onBeat) {
    const beat = () => {
      if (signal.aborted) return;
      this.#beatAt = Date.now();
      REAL_TIME.setTimeout(beat, BEAT_MS);
      onBeat?.();
    };
    REAL_TIME.setTimeout(beat, BEAT_MS);
  }

  get hasEnded() {
    return Date.now() - this.#beatAt > SILENCE_MS;
  }
}
