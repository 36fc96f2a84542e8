// The locks and leaderships that a client holds or waits for, so that `close` can end them.

import { REAL_TIME } from './time.js';

/**
 * How long `close` waits for the locks to be released. The timer is real, because a test may never
 * advance its clock.
 */
const CLOSE_MS = 8000;

/**
 * @typedef {object} Entry
 * @property {(reason: Error) => void} interrupt asks the holder or waiter to stop
 * @property {() => void} abandon stops renewing the lease, so that it expires
 * @property {Promise<unknown>} ended
 */

export class HeldLocks {
  #parent;
  /** @type {Set<Entry>} */
  #entries = new Set();
  /**
   * Set once the client is closed.
   *
   * @type {Error | undefined}
   */
  #closedReason;

  /** @param {HeldLocks} [parent] the locks of the client that this namespace belongs to */
  constructor(parent) {
    this.#parent = parent;
  }

  /**
   * Tracks an entry until it has ended.
   *
   * @param {Entry} entry
   */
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
