// The locks and leaderships that a client holds or waits for, so that `close` can end them.

import { REAL_TIME } from './time.js';

/** The time for which `close` waits. The timer is real, because a test may never advance its clock. */
const CLOSE_MS = 8000;

/**
 * @typedef {object} Entry
 * @property {(reason: Error) => void} interrupt asks it to end
 * @property {() => void} abandon stops its renewals, and so leaves it to expire
 * @property {Promise<unknown>} ended
 */

export class HeldLocks {
  #parent;
  /** @type {Set<Entry>} */
  #entries = new Set();
  /** @type {Error | undefined} Set once the client is closed. */
  #closedReason;

  /** @param {HeldLocks} [parent] those of the client that this namespace belongs to */
  constructor(parent) {
    this.#parent = parent;
  }

  /** Lists an entry until it has ended. @param {Entry} entry */
  add(entry) {
    this.#entries.add(entry);
    entry.ended.then(() => this.#entries.delete(entry));
    this.#parent?.add(entry);
    if (this.#closedReason) entry.interrupt(this.#closedReason);
  }

  /**
   * Interrupts all entries. Returns a promise if there are any to wait for.
   *
   * @param {Error} reason
   * @param {AbortSignal} giveUp ends the wait
   * @returns {Promise<void> | undefined}
   */
  close(reason, giveUp) {
    this.#closedReason = reason;
    const entries = [...this.#entries];
    const abandon = () => entries.forEach((entry) => entry.abandon());
    if (giveUp.aborted) abandon();
    for (const entry of entries) entry.interrupt(reason);
    if (entries.length === 0 || giveUp.aborted) return undefined;
    return new Promise((resolve) => {
      const end = () => {
        REAL_TIME.clearTimeout(timer);
        abandon();
        resolve();
      };
      const timer = REAL_TIME.setTimeout(end, CLOSE_MS);
      giveUp.addEventListener('abort', end);
      Promise.all(entries.map(({ ended }) => ended)).then(end);
    });
  }
}
