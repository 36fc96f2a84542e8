// Detects a connection that has gone silent, for example after a change of network.
//
//   socket   the store begins with ALIVE, and the platform answers each PING with it
//   HTTP     the response has the header HEARTBEAT, and a space every BEAT_MS
//
// Other servers send no heartbeats, so after their first answer the client probes them with a read.
//
// A pulse counts its own beats, and never reads a clock. In a hidden or frozen tab timers are late,
// but messages are not held back longer than timers, so an answer arrives before the last beat.

import { REAL_TIME } from './time.js';

// Both messages have the form of a store's flow control markers. That is harmless, because a store
// ignores a marker that it is not waiting for.
export const PING = '{"acknowledge":"ping"}';
export const ALIVE = '{"acknowledge":"alive"}';
export const HEARTBEAT = 'Kvorum-Heartbeat';
export const BEAT_MS = 15_000;
const SILENT_BEATS = 3;

export class Pulse {
  #onSilence;
  /**
   * Requests a heartbeat. Set once the server has announced that it sends them.
   *
   * @type {(() => void) | undefined}
   */
  #ping;
  #checkOf;
  /** @type {(() => Promise<boolean>) | undefined} */
  #check;
  #silentBeats = 0;
  /** @type {any} */
  #timer;

  /**
   * @param {(error: Error) => void} onSilence is called at most once, and not after `stop`
   * @param {() => (() => Promise<boolean>) | undefined} [checkOf] returns the probe for a server
   *   without heartbeats
   */
  constructor(onSilence, checkOf) {
    this.#checkOf = checkOf;
    this.#onSilence = onSilence;
    this.#schedule();
  }

  /**
   * Records that the server sends heartbeats.
   *
   * @param {() => void} [ping] requests one, if the server sends them only on request
   */
  expect(ping = () => {}) {
    this.#ping = ping;
  }

  /** Records that the server has sent something, which shows that the connection works. */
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
