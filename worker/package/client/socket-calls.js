// The unanswered calls on a store's socket, with their deadlines. A call outlives its socket: it is
// sent again on the next one, as long as the store must still have a receipt if it has applied it.

import { Code, EtcdError } from './error.js';
import { instant, since } from './instant.js';
import { unknownOutcome, withOutcome } from './outcome.js';
import { DEADLINE_MS, IDEMPOTENT } from './protocol.js';
import { REAL_TIME } from './time.js';

/** @import { Instant } from './instant.js' */
/** @import { Greeting, Ready } from './socket-connection.js' */

/**
 * @typedef {object} Call
 * @property {number} id
 * @property {string} path
 * @property {string} body
 * @property {Instant} from when the call was made; if it `persists`, when it was first sent
 * @property {number} timeoutMs the call fails this long after `from`
 * @property {boolean} persists whether it is a write that waits through any outage until it is sent
 * @property {number} [until] the deadline by the store's clock; set once the call has been sent
 * @property {boolean} [isCopy] whether it has been sent more than once
 * @property {boolean} [paced] whether it is part of a backlog, which the store slows to the token's
 *   rate limit
 * @property {(outcome: unknown) => void} resolve
 */

/** @param {string} text */
export const unavailable = (text, unsent = false) =>
  new EtcdError(Code.Unavailable, `kvorum: ${text}`, { unsent });

/** @param {Call} call */
export const mayBeApplied = ({ until, path }) => until !== undefined && !IDEMPOTENT.test(path);

export class PendingCalls {
  /** The reason why the last socket was lost, for the error of a call that times out. */
  cause = '';
  /** @type {Map<number, Call>} */
  #calls = new Map();
  /** When the last answer or piece arrived. */
  #progressAt = instant();
  #onSettled;

  /** @param {(call: Call) => void} onSettled */
  constructor(onSettled) {
    this.#onSettled = onSettled;
  }

  get size() {
    return this.#calls.size;
  }

  /** @param {number} id */
  get(id) {
    return this.#calls.get(id);
  }

  /** The calls, the oldest first. */
  values() {
    return this.#calls.values();
  }

  /** @param {Call} call */
  add(call) {
    this.#calls.set(call.id, call);
  }

  /** Records that an answer or a piece has arrived, which extends the timeouts. */
  recordProgress() {
    this.#progressAt = instant();
  }

  /**
   * Records that a call is sent. The first time, this sets its deadline by the store's clock.
   *
   * @param {Call} call
   * @param {Ready} greeting
   */
  recordSent(call, { lead, receiptMs }) {
    if (call.timeoutMs === Infinity) [call.from, call.timeoutMs] = [instant(), receiptMs];
    call.isCopy = call.until !== undefined;
    call.until ??= Math.floor(REAL_TIME.now() + lead + this.#leftMs(call));
  }

  /**
   * Fails the calls that cannot safely be sent on a new socket.
   *
   * @param {Greeting} greeting
   * @param {boolean} isSameSession whether the store has kept the session, and so its receipts
   */
  onGreeting({ upload, now }, isSameSession) {
    // If the store has only the beginning of a request, it has not run that request or any later
    // one. These calls count as unsent again.
    const isCutOff = upload && isSameSession && !this.#calls.get(upload.id)?.isCopy;
    for (const call of this.#calls.values()) {
      if (!isCutOff || call.id < upload.id || call.isCopy) continue;
      call.until = undefined;
      if (call.persists) call.timeoutMs = Infinity;
    }
    this.expire();
    for (const call of [...this.#calls.values()].filter(mayBeApplied)) {
      if (!isSameSession)
        this.fail(call, unavailable("the store's history or the caller's rights have changed"));
      else if (now >= Number(call.until))
        this.fail(call, unavailable('the store may no longer have a receipt'));
    }
    this.cause = '';
  }

  /**
   * Fails a call if it has not been sent, and returns whether it did.
   *
   * @param {number} id
   */
  withdraw(id) {
    const call = this.#calls.get(id);
    if (!call || call.until !== undefined) return false;
    this.fail(call, new EtcdError(Code.Canceled, 'kvorum: a newer put has replaced this one'));
    return true;
  }

  /** Fails the calls that have timed out. */
  expire() {
    for (const call of this.#calls.values()) {
      if (call.timeoutMs === Infinity || this.#leftMs(call) > 0) continue;
      this.fail(
        call,
        unavailable(`the store has not answered within ${call.timeoutMs / 1000} s${this.cause}`),
      );
    }
  }

  /**
   * Rejects a call. The error of a write says whether it may have been applied.
   *
   * @param {Call} call
   * @param {Error} error
   */
  fail(call, error) {
    const unsent = IDEMPOTENT.test(call.path) ? error : withOutcome(error, true);
    const failure = mayBeApplied(call) ? unknownOutcome(error.message) : unsent;
    this.settle(call.id, Promise.reject(failure));
  }

  /**
   * @param {number} id
   * @param {unknown} outcome an answer, or a promise
   */
  settle(id, outcome) {
    const call = this.#calls.get(id);
    if (!call) return;
    this.#calls.delete(id);
    call.resolve(outcome);
    this.#onSettled(call);
  }

  /**
   * The time until a call times out. Progress on the socket extends it.
   *
   * @param {Call} call
   */
  #leftMs({ from, timeoutMs }) {
    return Math.max(timeoutMs - since(from), DEADLINE_MS - since(this.#progressAt));
  }
}
