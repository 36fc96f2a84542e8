// Tracks the running calls of an object's reactions. A restore or a deletion ends the history whose
// change such a call is handling, so the call must not write into the next history.
//
//   no new calls ──► wait for the running ones, but not for long ──► the history ends ──► new calls
//   └─ `ownStore` refuses all writes until the running calls have ended
//
// The platform does not reveal which call made a write, so the refusal applies to the whole object.

import { Code } from '../../client/error.js';
import { settlesWithin } from '../object/timeout.js';

/**
 * How long a restore or a deletion waits for running calls. If one of these calls has started it,
 * it waits for this whole time.
 */
const WAIT_MS = 5000;

export const OUTDATED_CALL = {
  code: Code.Aborted,
  text:
    'kvorum: a reaction still handles a change from before the store was restored or deleted. ' +
    'ownStore() writes nothing until that call has ended',
};

export class ReactionCalls {
  /** @type {Set<{ ended: Promise<unknown>, deadline: number, isOutdated?: boolean }>} */
  #running = new Set();

  get isRunning() {
    this.#forgetGivenUp();
    return this.#running.size > 0;
  }

  /** Whether a call from an earlier history may still write. */
  get hasOutdated() {
    return [...this.#running].some(
      ({ isOutdated, deadline }) => isOutdated && Date.now() < deadline,
    );
  }

  /**
   * @param {Promise<unknown>} result
   * @param {number} deadline the time at which the call is given up
   */
  add(result, deadline) {
    this.#forgetGivenUp();
    const forget = () => this.#running.delete(call);
    /** @type {{ ended: Promise<unknown>, deadline: number }} */
    const call = { ended: result.then(forget, forget), deadline };
    this.#running.add(call);
  }

  /** @param {() => Promise<void>} end ends the history, or fails and leaves it as it is */
  async endHistory(end) {
    const outdated = await this.#wait();
    try {
      for (const call of outdated) call.isOutdated = true;
      await end();
    } catch (error) {
      for (const call of outdated) call.isOutdated = false;
      throw error;
    }
  }

  /** Waits for the calls of the present history, and returns those that take too long. */
  async #wait() {
    this.#forgetGivenUp();
    const present = () => [...this.#running].filter(({ isOutdated }) => !isOutdated);
    if (present().length === 0) return [];
    await settlesWithin(Promise.all(present().map(({ ended }) => ended)), WAIT_MS);
    return present();
  }

  #forgetGivenUp() {
    for (const call of this.#running) if (Date.now() >= call.deadline) this.#running.delete(call);
  }
}
