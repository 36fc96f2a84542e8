// Numbers the writes of a Worker's client. The platform keeps the calls of one stub in order, but
// not when it retries a call, and each request of a Worker needs its own stub. So each write names
// its latest unanswered predecessor, and the object makes it wait for that one (arrivals.js).
//
// Only the Worker learns that a call has failed, and so will never arrive. Therefore the object
// answers a write that has waited for a while with `isWaiting`, and the Worker sends a follow-up
// that names the write's current predecessor.

import { unknownOutcome } from '../../client/outcome.js';

/** @import { Answer } from './calls.js' */

/**
 * @typedef {{ client: string, lane: string, number: number, after?: number }} SequenceNumber
 * @typedef {{ number: number, previous?: Write, calledAt: number, hasEnded: boolean }} Write
 */

/**
 * How long a write may take to arrive: the platform stops retrying a call after this time. A
 * timeout is needed because a call never settles if its Worker's request has ended.
 */
export const ARRIVAL_MS = 10_000;

export class Sequence {
  #followUp;
  /**
   * The client's random ID. It is created lazily, because a module cannot get random numbers while
   * it is loading.
   */
  #client = '';
  /** @type {Write | undefined} */
  #last;
  /** The number of the last write that has succeeded. No earlier one can begin any more. */
  #succeeded = 0;

  /** @param {(sequenceNumber: SequenceNumber) => Promise<Answer>} followUp asks for the answer to a write that waits */
  constructor(followUp) {
    this.#followUp = followUp;
  }

  /** @param {string} lane @param {(sequenceNumber: SequenceNumber) => Promise<Answer>} call */
  async send(lane, call) {
    const client = (this.#client ||= crypto.randomUUID());
    const number = (this.#last?.number ?? 0) + 1;
    /** @type {Write} */
    const write = { number, previous: this.#last, calledAt: Date.now(), hasEnded: false };
    this.#last = write;
    const sequenceNumber = () => ({
      client,
      lane,
      number,
      after: this.#unlinkEnded(write)?.number,
    });
    try {
      let answer = await call(sequenceNumber());
      while ('isWaiting' in answer) {
        answer = await this.#followUp(sequenceNumber()).catch(({ message }) => {
          throw unknownOutcome(message);
        });
      }
      if (answer.code === 0) this.#succeeded = Math.max(this.#succeeded, number);
      return answer;
    } finally {
      write.hasEnded = true;
      this.#unlinkEnded(write);
    }
  }

  /**
   * Links a write to the last one before it that may still arrive, and returns that.
   *
   * @param {Write} write
   */
  #unlinkEnded(write) {
    const isOver = (/** @type {Write} */ { hasEnded, number, calledAt }) =>
      hasEnded || number < this.#succeeded || Date.now() - calledAt > ARRIVAL_MS;
    while (write.previous && isOver(write.previous)) write.previous = write.previous.previous;
    return write.previous;
  }
}
