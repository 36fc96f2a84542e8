// The loss of a leader as etcd's clients meet it. The rules are those of
// crates/kvorum/src/server/faults/failover.rs.

import { abortable } from '../client/abortable.js';
import { Code, EtcdError } from '../client/error.js';
import { holdProcess } from '../client/time.js';
import { isLinearizableRead, isWrite } from './writes.js';

/** @typedef {import('../host/messages.js').Request} Request */

/** etcd's timeout for a write: five seconds and two election timeouts. */
export const FAILOVER_TIMEOUT_MS = 7000;
const TIMED_OUT = 'etcdserver: request timed out';

export class Failover {
  #clock;
  #timeoutMs;
  /** The number of failovers that have begun. */
  #count = 0;
  /** @type {string | undefined} */
  #lostLeader;
  /** @type {string[]} The members that will elect the next leader. */
  #majority = [];
  #wasApplied = false;

  /** @param {import('../client/time.js').MemberClock} clock @param {number} timeoutMs */
  constructor(clock, timeoutMs) {
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
  }

  /** @param {string} lostLeader @param {{ name: string }[]} [majority] */
  begin(lostLeader, majority = []) {
    if (this.#lostLeader === lostLeader) return;
    this.#majority = majority.map(({ name }) => name).filter((name) => name !== lostLeader);
    this.#lostLeader = lostLeader;
    this.#count += 1;
    this.#wasApplied = false;
  }

  end() {
    this.#lostLeader = undefined;
  }

  /**
   * Makes a call, and lets it fail if it meets a failover.
   *
   * @template T
   * @param {{ path: string, request: Request, signal?: AbortSignal }} call
   * @param {(signal?: AbortSignal) => Promise<T>} send
   * @param {{ name: string, leader(): string | null | undefined, disconnected: AbortSignal }} member
   * @returns {Promise<T>}
   */
  async call({ path, request, signal }, send, { name, leader, disconnected }) {
    const [began, count] = [this.#clock.now(), this.#count];
    const hasLost = () => Boolean(this.#lostLeader) && leader() === this.#lostLeader;
    const isDoomed = hasLost();
    // A write that is applied fails only after that, or it could overwrite what its client writes next.
    if (!(isDoomed && isWrite(path, request)) || this.#appliesNext(name)) {
      const answer = await send(signal);
      if (isDoomed && isLinearizableRead(path, request))
        throw new EtcdError(Code.Unavailable, 'etcdserver: leader changed');
      // A write that was under way when the leader was lost is doomed, too.
      if ((!isDoomed && count === this.#count) || !isWrite(path, request)) return answer;
    }
    await this.#waitUntil(began + this.#timeoutMs, disconnected, signal);
    const cause = leader() && !hasLost() ? ', possibly due to previous leader failure' : '';
    throw new EtcdError(Code.Unavailable, TIMED_OUT + cause);
  }

  /** @param {string} member */
  #appliesNext(member) {
    if (!this.#majority.includes(member)) return false;
    this.#wasApplied = !this.#wasApplied;
    return this.#wasApplied;
  }

  /** @param {number} time @param {AbortSignal} disconnected @param {AbortSignal} [signal] */
  async #waitUntil(time, disconnected, signal) {
    const release = holdProcess();
    let timer;
    const due = new Promise((resolve) => {
      const ms = Math.max(0, time - this.#clock.now());
      timer = this.#clock.setTimeout(() => resolve(undefined), ms);
    });
    try {
      // Each wait has a signal of its own, because Node warns of many listeners on one.
      await abortable(due, AbortSignal.any([disconnected, ...(signal ? [signal] : [])]));
    } finally {
      this.#clock.clearTimeout(timer);
      release();
    }
  }
}
