// Restores the order of the writes of a Worker's client, by their sequence numbers (sequence.js).
//
//   arrival ──► a later write has begun: refused
//          ──► its predecessor has begun, or it has none: begins
//          ──► waits ──► begins with its predecessor, before a later write, or when its predecessor
//               │  ▲     can no longer arrive
//               ▼  │
//          `isWaiting`, and the Worker's follow-up, which may name another predecessor
//
// A waiting write is kept here, and not sent back for a retry. The Worker's request may have ended
// by then, and the write would leave another gap.

import { Code } from '../../client/error.js';
import { REAL_TIME } from '../../client/time.js';
import { ARRIVAL_MS } from './sequence.js';

/** @import { Answer } from './calls.js' */
/** @import { SequenceNumber } from './sequence.js' */

/**
 * @typedef {Pick<import('../../client/time.js').Timers, 'setTimeout'>} Timers
 * @typedef {object} Arrival
 * @property {number} number
 * @property {number} after
 * @property {boolean} hasStream whether it has a stream, which would end if its call were answered
 *   early
 * @property {number} waitedMs
 * @property {() => Promise<Answer>} begin
 * @property {(answer: Answer | Promise<Answer>) => void} [respond] unset while the Worker's
 *   follow-up is awaited
 */

const CHECK_MS = 500;
/**
 * The number of clients that an object tracks. The next write of one that was dropped may be
 * delayed until a check.
 */
const CLIENTS_MAX = 4096;
/** The most answers that are kept for the follow-ups of one client. */
const ANSWERS_MAX = 256;

const WAITING = { code: Code.Unavailable, text: 'kvorum: this write waits', isWaiting: true };
const FORGOTTEN = {
  code: Code.Unavailable,
  text: 'kvorum: the store has restarted while this write waited; the write may have been applied',
};
const OVERTAKEN = {
  code: Code.Unavailable,
  text: 'kvorum: this write has reached the store after a later one of its client; nothing was written',
};
const OUTDATED = {
  code: Code.FailedPrecondition,
  text: 'kvorum: this Worker runs a release before 0.6.0: redeploy it; nothing was written',
};

export class Arrivals {
  #time;
  /**
   * The state of each client, the least recently used first.
   *
   * @type {Map<string, ClientArrivals>}
   */
  #clients = new Map();

  /** @param {Timers} time */
  constructor(time = REAL_TIME) {
    this.#time = time;
  }

  /**
   * Begins a write once its predecessor has begun.
   *
   * @param {SequenceNumber} sequenceNumber
   * @param {() => Promise<Answer>} begin
   * @param {{ hasStream?: boolean }} options
   * @returns {Promise<Answer>}
   */
  admit(sequenceNumber, begin, { hasStream = false } = {}) {
    if (sequenceNumber?.number === undefined) return Promise.resolve(OUTDATED);
    const { client, number, after = 0 } = sequenceNumber;
    return new Promise((respond) =>
      this.#use(client).add({ number, after, hasStream, waitedMs: 0, begin, respond }),
    );
  }

  /**
   * Answers a write that had to wait.
   *
   * @param {SequenceNumber} sequenceNumber
   * @returns {Promise<Answer>}
   */
  followUp({ client, number, after = 0 }) {
    return new Promise((respond) => this.#use(client).followUp(number, after, respond));
  }

  /** @param {string} id */
  #use(id) {
    const client = this.#clients.get(id) ?? new ClientArrivals(this.#time);
    this.#clients.delete(id);
    setWithin(CLIENTS_MAX, this.#clients, id, client);
    return client;
  }
}

class ClientArrivals {
  #time;
  /** The number of the last write that has begun. */
  #last = 0;
  /**
   * The waiting writes, sorted by number.
   *
   * @type {Arrival[]}
   */
  #waiting = [];
  /**
   * The answers of the writes that began before their follow-up arrived, by number.
   *
   * @type {Map<number, Promise<Answer>>}
   */
  #answers = new Map();
  #isCheckDue = false;

  /** @param {Timers} time */
  constructor(time) {
    this.#time = time;
  }

  /** @param {Arrival} arrival */
  add(arrival) {
    if (arrival.number <= this.#last) return arrival.respond?.(OVERTAKEN);
    const index = 1 + this.#waiting.findLastIndex(({ number }) => number < arrival.number);
    this.#waiting.splice(index, 0, arrival);
    if (arrival.after <= this.#last) this.#beginUpTo(index);
    return this.#planCheck();
  }

  /**
   * @param {number} number
   * @param {number} after
   * @param {NonNullable<Arrival['respond']>} respond
   */
  followUp(number, after, respond) {
    const index = this.#waiting.findIndex((arrival) => arrival.number === number);
    if (index < 0) respond(this.#answers.get(number) ?? FORGOTTEN);
    else Object.assign(this.#waiting[index], { after, respond });
    this.#answers.delete(number);
    if (index >= 0 && after <= this.#last) this.#beginUpTo(index);
  }

  /**
   * Begins the waiting writes up to this index, and those that have waited for them.
   *
   * @param {number} index
   */
  #beginUpTo(index) {
    const waiting = this.#waiting;
    let count = index + 1;
    while (waiting[count]?.after <= waiting[count - 1].number) count += 1;
    this.#last = waiting[count - 1].number;
    for (const { number, begin, respond } of waiting.splice(0, count)) {
      if (respond) respond(begin());
      else setWithin(ANSWERS_MAX, this.#answers, number, begin());
    }
  }

  #planCheck() {
    if (this.#isCheckDue || this.#waiting.length === 0) return;
    this.#isCheckDue = true;
    this.#time.setTimeout(() => this.#check(), CHECK_MS);
  }

  #check() {
    this.#isCheckDue = false;
    for (const arrival of this.#waiting) arrival.waitedMs += CHECK_MS;
    const due = this.#waiting.findLastIndex(
      ({ after, waitedMs }) => after <= this.#last || waitedMs > ARRIVAL_MS,
    );
    if (due >= 0) this.#beginUpTo(due);
    // Ask for a follow-up only from the first write behind each gap. If that follow-up does not
    // come, the next check asks the write after it.
    const open = this.#waiting.filter(({ respond }) => respond);
    const numbers = new Set(open.map(({ number }) => number));
    for (const arrival of open) {
      if (arrival.hasStream || numbers.has(arrival.after)) continue;
      arrival.respond?.(WAITING);
      arrival.respond = undefined;
    }
    this.#planCheck();
  }
}

/**
 * Adds an entry, and drops the oldest above a limit.
 *
 * @template K, V
 * @param {number} limit
 * @param {Map<K, V>} map
 * @param {K} key
 * @param {V} value
 */
function setWithin(limit, map, key, value) {
  const [oldest] = map.set(key, value).keys();
  if (map.size > limit) map.delete(oldest);
}
