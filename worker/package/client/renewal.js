// One renewal of a token for all calls that need it. They go on in the order in which they joined.
//
// In a Worker, the renewal may belong to a request that has ended, and then never settles. So a call
// that waits for another's renewal begins its own after a while.

import { REAL_TIME } from './time.js';
import { IS_WORKER, extendRequest } from './worker-requests.js';

const TAKE_OVER_MS = 2000;

/** @typedef {{ resolve(): void, reject(error: unknown): void }} Waiter */

export class Renewal {
  #obtain;
  /** @type {Set<Waiter>} Each has its own promise, because a promise belongs to one request. */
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

  /** Joins the renewal in flight, or begins one. @returns {Promise<void>} */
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
      // Another attempt has served the owner. Later waiters need a later token.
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

  /** The timer is never cleared: the renewal may end in another request, which cannot do that. @param {Waiter} waiter */
  #takeOverIfStalled(waiter) {
    const attempt = this.#attempt;
    REAL_TIME.setTimeout(() => {
      if (!this.#waiters.has(waiter)) return;
      if (attempt === this.#attempt) this.#begin(waiter);
      else this.#takeOverIfStalled(waiter);
    }, TAKE_OVER_MS);
  }
}
