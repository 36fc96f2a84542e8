// Runs the jobs for one name one after the other, and those for different names at the same time.

import { abortable } from './abortable.js';

export class Turns {
  /** The jobs that wait or run. */
  size = 0;
  /** @type {Map<string, Promise<unknown>>} By name, what resolves when its last job has ended. */
  #last = new Map();

  /**
   * @template T
   * @param {string} name
   * @param {(hasWaited: boolean) => Promise<T>} job
   * @param {AbortSignal} [signal] ends the wait, and keeps the job from beginning
   * @returns {Promise<T>}
   */
  run(name, job, signal) {
    const earlier = this.#last.get(name);
    const result = Promise.resolve(earlier).then(() => {
      signal?.throwIfAborted();
      return job(Boolean(earlier));
    });
    const end = () => {
      this.size -= 1;
      if (this.#last.get(name) === ended) this.#last.delete(name);
    };
    const ended = result.then(end, end);
    this.size += 1;
    this.#last.set(name, ended);
    return abortable(result, signal);
  }
}
