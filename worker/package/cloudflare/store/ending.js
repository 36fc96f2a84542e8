// Blocks writes from the moment a restore or a deletion is called until it takes effect, so that
// the store never acknowledges a write that it is about to discard.

import { Code, EtcdError } from '../../client/error.js';
import { settlesWithin } from '../object/timeout.js';

const WAIT_MS = 15_000;

export class Ending {
  /**
   * Resolves when all restores and deletions called so far have ended. Undefined if there are none.
   *
   * @type {Promise<unknown> | undefined}
   */
  pending;

  /** Begins to hold writes. Returns the function that releases them. */
  begin() {
    let release = () => {};
    const released = new Promise((resolve) => {
      release = () => resolve(undefined);
    });
    const pending = Promise.all([this.pending, released]).then(() => {
      if (this.pending === pending) this.pending = undefined;
    });
    this.pending = pending;
    return release;
  }

  /** Waits until writes may pass, and throws if that takes too long. */
  async passed(outcome = 'nothing was written, try again') {
    while (this.pending) {
      if (await settlesWithin(this.pending, WAIT_MS)) continue;
      const reason = `the store is still being restored or deleted after ${WAIT_MS / 1000} s`;
      throw new EtcdError(Code.Unavailable, `kvorum: ${reason}; ${outcome}`);
    }
  }
}
