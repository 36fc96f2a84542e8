// Leases: keys that belong to one go with it.

import { limitArguments } from './arguments.js';
import { Code, EtcdError } from './error.js';
import { checkOptions } from './options.js';
import { repeat } from './repeat.js';
import { demandedMs } from './retries.js';
import { keepUnproxied } from './unproxied.js';

// The least time for one renewal, and the pause after one that has failed.
const ATTEMPT_MS = 1000;
const RETRY_MS = 200;
// A timer for a longer time would fire at once.
const TIMER_MAX_MS = 2 ** 31 - 1;
const TIMED_OUT = 'The operation was aborted due to timeout';

export class Lease {
  static {
    keepUnproxied(this, 'Lease');
    limitArguments(this.prototype, { timeToLive: 1, revoke: 0 });
  }

  #etcd;
  #time;
  #gone = new AbortController();
  #timer;
  #hasChosenId = false;
  #renewedAt = -Infinity;

  /** In decimal digits: it is more than a number of JavaScript can hold. */
  id;
  /** Seconds that it lives without a sign of life. */
  ttl;

  constructor(etcd, time, { ID, TTL }) {
    this.#etcd = etcd;
    this.#time = time;
    this.id = ID;
    this.ttl = Number(TTL);
  }

  static async grant(etcd, time, seconds, { keepAlive = true, id, signal } = {}) {
    const ask = () => etcd.call('lease/grant', { TTL: seconds, ID: id }, { signal });
    return Lease.begin(etcd, time, ask, { keepAlive, id });
  }

  /** The lease that `ask` grants or renews. */
  static async begin(etcd, time, ask, { keepAlive, id }) {
    const sent = time.now();
    const lease = new Lease(etcd, time, await ask());
    lease.#hasChosenId = Boolean(Number(id));
    if (keepAlive) lease.#keepAlive(sent, Math.max(0, sent + 1000 * lease.ttl / 3 - time.now()));
    return lease;
  }

  /** Ends the renewals of a lease, and leaves it to expire. */
  static abandon(lease) {
    lease.#lost('the lease is no longer renewed');
  }

  /** The time before which a lease that was kept alive cannot have expired. */
  static deadlineOf(lease) {
    return lease.#renewedAt + 1000 * lease.ttl;
  }

  /** Aborted once the lease has ended, or may have. */
  get signal() {
    return this.#gone.signal;
  }

  /** Seconds that it has left, and the keys that belong to it. */
  async timeToLive(options = {}) {
    const { signal } = checkOptions('timeToLive', options);
    const answer = await this.#etcd.call('lease/timetolive', { ID: this.id }, { signal });
    return Number(answer.TTL ?? 0);
  }

  /** Ends it, and deletes its keys. */
  async revoke() {
    this.#lost('the lease was revoked');
    const attempt = () => this.#etcd.call('lease/revoke', { ID: this.id });
    try {
      // An ID that the caller chose may belong to another lease by the second attempt.
      await (this.#hasChosenId ? attempt() : repeat(attempt, this.#time));
    } catch (error) {
      if (error.code !== Code.NotFound) throw error;
    }
  }

  // Three signs of life in the time that one would do for. `heard` is when the last one left that
  // was answered: from then on the lease lives for as long as it lives.
  #keepAlive(heard, delay = 1000 * this.ttl / 3) {
    this.#renewedAt = heard;
    const time = this.#time;
    const left = () => heard + 1000 * this.ttl - time.now();
    this.#timer = time.setTimeout(async () => {
      const sent = time.now();
      // A renewal that hangs is given up before the lease ends. After a pause of this thread it may
      // have ended already, which only the cluster can say.
      const patience = Math.max(ATTEMPT_MS, 1000 * this.ttl / 3);
      const timeout = left() > RETRY_MS / 2 ? Math.min(left(), patience, TIMER_MAX_MS) : ATTEMPT_MS;
      const attempt = new AbortController();
      const { signal } = attempt;
      const deadline = time.setTimeout(() => attempt.abort(new Error(TIMED_OUT)), Math.ceil(timeout));
      deadline.unref?.();
      try {
        const { TTL } = await this.#etcd.call('lease/keepalive', { ID: this.id }, { signal });
        if (!(Number(TTL) > 0)) this.#lost('etcdserver: requested lease not found');
        else if (!this.signal.aborted) this.#keepAlive(sent);
      } catch (error) {
        // Quick retries would add to the load of a server that is overloaded.
        const spare = error.code === Code.ResourceExhausted ? left() / 3 : 0;
        // One last attempt comes before the lease ends, whatever the server has asked for.
        const pause = Math.max(RETRY_MS, spare, Math.min(demandedMs(error), left() - ATTEMPT_MS));
        if (left() < 2 * RETRY_MS || (demandedMs(error) && left() <= ATTEMPT_MS)) this.#lost(error.message);
        else if (!this.signal.aborted) this.#keepAlive(heard, pause);
      }
      time.clearTimeout(deadline);
    }, Math.min(delay, TIMER_MAX_MS));
    this.#timer.unref?.();
  }

  #lost(words) {
    this.#time.clearTimeout(this.#timer);
    this.#gone.abort(new EtcdError(Code.NotFound, words, { kind: 'LeaseNotFound' }));
  }
}
