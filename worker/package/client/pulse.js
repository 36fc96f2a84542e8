// Notices a connection that has gone silent, as after a change of network.
//
//   socket   the store begins with ALIVE, and the platform answers each PING with it
//   HTTP     the response has the header HEARTBEAT, and a space every BEAT_MS
//
// Other servers promise neither, so a read checks them once they have first answered.
//
// A pulse counts its own beats, and never reads a clock. In a hidden or frozen tab timers are late,
// but messages are not held back longer than timers, so an answer arrives before the last beat.

import { REAL_TIME } from './time.js';

// Both have the form of a store's markers. A store ignores one that it does not wait for.
export const PING = '{"acknowledge":"ping"}';
export const ALIVE = '{"acknowledge":"alive"}';
export const HEARTBEAT = 'Kvorum-Heartbeat';
export const BEAT_MS = 15_000;
const SILENT_BEATS = 3;

export class Pulse {
  #onSilence;
  /** @type {(() => void) | undefined} Set once the server has promised signs of life. */
  #ping;
  #checkOf;
  /** @type {(() => Promise<boolean>) | undefined} */
  #check;
  #silentBeats = 0;
  /** @type {any} */
  #timer;

  /**
   * @param {(error: Error) => void} onSilence is called at most once, and not after `stop`
   * @param {() => (() => Promise<boolean>) | undefined} [checkOf] returns the read for a server that promises nothing
   */
  constructor(onSilence, checkOf) {
    this.#checkOf = checkOf;
    this.#onSilence = onSilence;
    this.#schedule();
  }

  /**
   * Notes that the server has promised signs of life.
   *
   * @param {() => void} [ping] asks for one, if they do not come unasked
   */
  expect(ping = () => {}) {
    this.#ping = ping;
  }

  /** Notes anything that the server has sent. */
  hear() {
    this.#silentBeats = 0;
    this.#check = this.#ping ? undefined : this.#checkOf?.();
    if (!this.#ping && !this.#check) this.stop();
  }

  stop() {
    REAL_TIME.clearTimeout(this.#timer);
  }

  #schedule() {
    this.#timer = REAL_TIME.setTimeout(() => this.#beat(), BEAT_MS);
    this.#timer.unref?.();
  }

  #beat() {
    this.#silentBeats += 1;
    if (this.#silentBeats === SILENT_BEATS) {
      this.#onSilence(new Error('the connection has gone silent'));
      return;
    }
    this.#schedule();
    this.#ping?.();
    this.#check?.().then((serves) => serves && this.hear());
  }
}
