// Shares one renewal of a token among all calls that need it. They resume in the order in which
// they joined.
//
// In a Worker, the renewal may belong to a request that has ended, and then never settles. So a
// call that waits for another call's renewal starts its own after a timeout.

import { REAL_TIME } from './time.js';
import { IS_WORKER, extendRequest } from './worker-requests.js';

const TAKE_OVER_MS = 2000;

/** @typedef {{ resolve(): void, reject(error: unknown): void }} Waiter */

export class Renewal {
  #obtain;
  /**
   * The waiting calls. Each has its own promise, because in a Worker a promise belongs to one
   * request.
   *
   * @type {Set<Waiter>}
   */
  #waiters = new Set();
  /** The number of the last attempt. */
  #attempt = 0;

  /** @param {() => Promise<void>} obtain gets a new token */
  constructor(obtain) {
    this.#obtain = obtain;
  }

  get isPending() {
    return this.#waiters.size > 0;
  }

  /**
   * Joins the renewal in flight, or begins one.
   *
   * @returns {Promise<void>}
   */
  join() {
    return new Promise((resolve, reject) => {
      const waiter = { resolve, reject };
      this.#waiters.add(waiter);
      if (this.#waiters.size === 1) this.#begin(waiter);
      else if (IS_WORKER) this.#takeOverIfStalled(waiter);
    });
  }

  /** @param {Waiter} owner */
  #begin(owner) {
    this.#attempt += 1;
    /** @param {(waiter: Waiter) => void} settle */
    const end = (settle) => {
      // Another attempt has already settled this owner. Those that wait now need a newer token than
      // this one.
      if (!this.#waiters.has(owner)) return;
      this.#waiters.forEach(settle);
      this.#waiters.clear();
    };
    const attempt = this.#obtain().then(
      () => end(({ resolve }) => resolve()),
      (error) => end(({ reject }) => reject(error)),
    );
    extendRequest(attempt);
  }

  /**
   * Starts a new attempt if the current one has not ended in time. The timer is never cleared,
   * because the renewal may end in another request of the Worker, which cannot clear it.
   *
   * @param {Waiter} waiter
   */
  #takeOverIfStalled(waiter) {
    const attempt = this.#attempt;
    REAL_TIME.setTimeout(() => {
      if (!this.#waiters.has(waiter)) return;
      if (attempt === this.#attempt) this.#begin(waiter);
      else this.#takeOverIfStalled(waiter);
    }, TAKE_OVER_MS);
  }
}
