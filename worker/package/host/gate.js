// Holds the calls that a guest has not sent, until it is connected or they have waited long enough.

import { REAL_TIME } from '../client/time.js';

/**
 * The mode decides what happens to a call that needs the cluster:
 *
 * - `open`: it passes.
 * - `holding`: it waits until its timeout.
 * - `suspended`: it waits, and its timeout begins anew when this mode ends. The guest is joining
 *   again, which takes long, but ends by itself. `LONGEST_WAIT_MS` still applies.
 * - `draining`: a new call fails, and those that already wait go on waiting.
 * - `closed`: all calls fail, also those that wait. The gate can open again, for example when a
 *   removed guest has joined again.
 * - `ended`: all calls fail as with `closed`, but the gate ignores all later positions. A guest sets
 *   it when it begins to close or to move to another tab. Its member still runs then, and a status
 *   of that member must not open the gate again.
 *
 * @typedef {{ mode: 'open' } | { mode: 'holding' | 'suspended' | 'draining' | 'closed' | 'ended', error: Error }} Position
 */

/**
 * A call's timeout, the same as that of a member for an answer. It restarts whenever data arrives.
 */
const WAIT_MS = 7000;
const LONGEST_WAIT_MS = 60_000;

export class Gate {
  /** @type {Position} */
  #position = { mode: 'open' };
  #progressAt = -Infinity;
  /**
   * For each waiting call, in their order, the function that checks it again.
   *
   * @type {Set<() => void>}
   */
  #waiters = new Set();

  /** @param {Position} position */
  set(position) {
    if (this.#position.mode === 'ended') return;
    if (this.#position.mode === 'suspended') this.recordProgress();
    const hasChanged = position.mode !== this.#position.mode;
    this.#position = position;
    if (hasChanged) for (const recheck of this.#waiters) recheck();
  }

  recordProgress() {
    this.#progressAt = REAL_TIME.now();
  }

  /**
   * Resolves when the gate is open.
   *
   * @param {number} calledAt
   * @param {AbortSignal} [signal]
   * @returns {Promise<void>}
   */
  pass(calledAt, signal) {
    if (this.#position.mode === 'draining') return Promise.reject(this.#position.error);
    return new Promise((resolve, reject) => {
      /** @type {unknown} */
      let timer;
      const recheck = () => {
        const position = this.#position;
        const leftMs = this.#deadline(calledAt) - REAL_TIME.now();
        REAL_TIME.clearTimeout(timer);
        if (signal?.aborted) reject(signal.reason);
        else if (position.mode === 'open') resolve();
        else if (position.mode === 'closed' || position.mode === 'ended') reject(position.error);
        else if (leftMs <= 0) reject(position.error);
        else return void (timer = REAL_TIME.setTimeout(recheck, leftMs));
        this.#waiters.delete(recheck);
        return signal?.removeEventListener('abort', recheck);
      };
      this.#waiters.add(recheck);
      signal?.addEventListener('abort', recheck);
      recheck();
    });
  }

  /** @param {number} calledAt */
  #deadline(calledAt) {
    const from =
      this.#position.mode === 'suspended' ? Infinity : Math.max(calledAt, this.#progressAt);
    return Math.min(from + WAIT_MS, calledAt + LONGEST_WAIT_MS);
  }
}
