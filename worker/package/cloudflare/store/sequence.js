// Numbers the writes of a Worker's client. The platform keeps the order of one stub's calls, but not when
// it repeats a call, and each request of a Worker needs a stub of its own.
//
// So each write names the last one before it that has no answer yet, and the object lets it wait for
// that one (arrivals.js). Only the Worker learns that a call has failed. So the object answers a write that
// has waited for a while with `isWaiting`, and the Worker follows up with what it knows by then.

import { unknownOutcome } from '../../client/outcome.js';

/**
 * @typedef {import('./calls.js').Answer} Answer
 * @typedef {{ client: string, lane: string, number: number, after?: number }} SequenceNumber
 * @typedef {{ number: number, previous?: Write, calledAt: number, hasEnded: boolean }} Write
 */

/** The platform stops repeating a call after this time. A call of a request that is over never ends. */
export const ARRIVAL_MS = 10_000;

export class Sequence {
  #followUp;
  /** A module gets no random numbers while it is loaded. */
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

  /** Links a write to the last one before it that may still arrive, and returns that. @param {Write} write */
  #unlinkEnded(write) {
    const isOver = (/** @type {Write} */ { hasEnded, number, calledAt }) =>
      hasEnded || number < this.#succeeded || Date.now() - calledAt > ARRIVAL_MS;
    while (write.previous && isOver(write.previous)) write.previous = write.previous.previous;
    return write.previous;
  }
}
