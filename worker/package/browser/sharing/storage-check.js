// Notices that a directory is gone. Browsers send no event for that, and Chromium lets writes to the
// removed files succeed.

/** A check takes about as long as a put, so all answers within this time share one. */
export const RECENT_MS = 100;

export class StorageCheck {
  #exists;
  #clock;
  #onLost;
  #last = { begunAt: -Infinity, result: Promise.resolve(true) };

  /**
   * @param {() => Promise<boolean>} exists
   * @param {() => number} clock
   * @param {() => void} onLost
   */
  constructor(exists, clock, onLost) {
    this.#exists = exists;
    this.#clock = clock;
    this.#onLost = onLost;
  }

  /** Whether the directory exists. */
  now() {
    const result = this.#exists().then((exists) => {
      if (!exists) this.#onLost();
      return exists;
    });
    this.#last = { begunAt: this.#clock(), result };
    return result;
  }

  /** Whether the directory existed at most `RECENT_MS` ago. */
  recent() {
    return this.#clock() - this.#last.begunAt < RECENT_MS ? this.#last.result : this.now();
  }
}
