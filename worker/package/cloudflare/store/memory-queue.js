// Queues the calls of one store that wait for memory. They share one timer, and resume in the order
// of their arrival. The order matters because a socket's receipt records only the highest ID, so a
// write that was overtaken would be dropped as a duplicate.

import { Code, EtcdError } from '../../client/error.js';
import { REAL_TIME } from '../../client/time.js';

/**
 * The interval of polling for free memory. Polling is needed because one object cannot wake
 * another.
 */
export const POLL_MS = 10;

export class MemoryQueue {
  #timeoutMs;
  #users;
  /** @type {Array<{ tryEnter(): boolean, deadline: number, resolve(): void, reject(error: Error): void }>} */
  #waiting = [];

  /**
   * @param {number} timeoutMs the time after which a call that still waits is refused
   * @param {string} users names what uses the memory, for the error message
   */
  constructor(timeoutMs, users) {
    this.#timeoutMs = timeoutMs;
    this.#users = users;
  }

  /**
   * Acquires memory after all earlier callers. Returns undefined if it has done so at once, and
   * otherwise a promise.
   *
   * @param {() => boolean} tryEnter takes the memory if it is free
   * @returns {Promise<void> | undefined}
   */
  enter(tryEnter) {
    const isFirst = this.#waiting.length === 0;
    if (isFirst && tryEnter()) return undefined;
    if (isFirst) this.#pollLater();
    const deadline = Date.now() + this.#timeoutMs;
    return new Promise((resolve, reject) => {
      this.#waiting.push({ tryEnter, deadline, resolve, reject });
    });
  }

  #pollLater() {
    REAL_TIME.setTimeout(() => this.#poll(), POLL_MS);
  }

  #poll() {
    let ended = 0;
    for (const { tryEnter, deadline, resolve, reject } of this.#waiting) {
      if (tryEnter()) resolve();
      else if (Date.now() >= deadline) reject(this.#refusal());
      else break;
      ended += 1;
    }
    this.#waiting.splice(0, ended);
    if (this.#waiting.length > 0) this.#pollLater();
  }

  #refusal() {
    return new EtcdError(
      Code.ResourceExhausted,
      `kvorum: the memory of this isolate is taken by other large ${this.#users}; nothing was changed, try again`,
    );
  }
}
