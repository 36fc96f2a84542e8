// Runs the jobs for one name one after the other, and those for different names at the same time.

export class Turns {
  /** The number of jobs that are waiting or running. */
  size = 0;
  /**
   * For each name, a promise that resolves when its last job has ended.
   *
   * @type {Map<string, Promise<unknown>>}
   */
  #last = new Map();

  /**
   * @template T
   * @param {string} name
   * @param {() => Promise<T>} job
   * @returns {Promise<T>}
   */
  run(name, job) {
    const result = Promise.resolve(this.#last.get(name)).then(job);
    const end = () => {
      this.size -= 1;
      if (this.#last.get(name) === ended) this.#last.delete(name);
    };
    const ended = result.then(end, end);
    this.size += 1;
    this.#last.set(name, ended);
    return result;
  }
}
