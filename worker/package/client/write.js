// One write of a client, from its call to its outcome. It keeps its position in the queue through
// all of its requests.

import { DEADLINE_MS } from './protocol.js';
import { unknownOutcome } from './outcome.js';
import { REAL_TIME } from './time.js';
import { QueueEntry } from './write-queue.js';

/** @import { Footprint } from './footprint.js' */
/** @import { Call } from './session.js' */
/** @import { Time } from './time.js' */

/**
 * The lane of a store's socket. Writes in it need no timeout here, because the socket has its own.
 */
export const SOCKET = 'socket';
/** A write fails after this long without an answer, if another write is waiting for it. */
const STALLED_MS = 10_000;
/**
 * The throughput of a slow connection. A write's timeout is extended by its transfer time at this
 * rate.
 */
const SLOW_BYTES_PER_MS = 10;
const CHECK_MS = STALLED_MS / 2;
/**
 * The least wait before a write is failed. A tab that was frozen may have received the answer, but
 * not read it yet.
 */
const GRACE_MS = 200;

export class Write extends QueueEntry {
  /**
   * A counter of the write's progress. A waiter takes the write for stalled if it stops changing.
   */
  steps = 0;
  /** The pause before its next attempt. */
  pauseMs = 0;
  hasWaited = false;
  /** False if the transport has its own timeout for this write. */
  mayStall = true;
  /** The number of coalesced puts that this one has replaced. They share its outcome. */
  replaces = 0;
  /** Whether one of the write's requests has been passed to the transport. */
  hasBegun = false;
  /** Set once a write with a `ttl` has been applied, and only has to revoke its unused leases. */
  isApplied = false;
  /**
   * For a guest, the user at the time of the call. The member refuses to send the write as anybody
   * else.
   *
   * @type {string | undefined}
   */
  author;
  /**
   * Takes the request back if it is still unsent. Set by transports that support this.
   *
   * @type {(() => boolean) | undefined}
   */
  withdraw;
  /**
   * Cancels the write's HTTP request.
   *
   * @type {AbortController | undefined}
   */
  cancel;
  /**
   * Rejects the write at once.
   *
   * @type {((error: unknown) => void)}
   */
  fail = () => {};
  /** @type {(outcome: any) => void} */
  resolve = () => {};
  /**
   * Wakes the write. Set while it waits for an earlier one.
   *
   * @type {(() => void) | undefined}
   */
  wake;
  abort = () => this.fail(this.call.signal?.reason);

  /**
   * @param {Footprint} footprint
   * @param {boolean} conflictsWithAll
   * @param {Call} call
   * @param {number} madeAt
   */
  constructor(footprint, conflictsWithAll, call, madeAt) {
    super(footprint.accesses, conflictsWithAll);
    this.footprint = footprint;
    this.call = call;
    this.madeAt = madeAt;
    this.steppedAt = madeAt;
  }

  /**
   * The kind of write, which names its lane. Deletions and puts cannot share a lane, because a
   * member proposes the writes that need no disk space first.
   */
  get kind() {
    return this.call.isIncrement ? 'increments' : this.footprint.hasPut ? 'puts' : 'deletions';
  }

  /** @param {Time} time */
  recordStep(time) {
    this.steps += 1;
    this.steppedAt = time.now();
  }

  /**
   * Waits until an earlier write is sent or has ended, and fails that write if it stalls. The timer
   * belongs to the waiting write, because a Worker on Cloudflare drops the timers and calls of a
   * request that has ended.
   *
   * @param {Write} earlier
   * @param {Time} time
   */
  async waitFor(earlier, time) {
    this.hasWaited = true;
    const { lane } = earlier;
    let idleMs = time.now() - earlier.steppedAt;
    while (!this.hasLeft && !earlier.hasLeft && earlier.lane === lane) {
      const { steps } = earlier;
      const ms = Math.min(Math.max(earlier.#timeoutMs - idleMs, GRACE_MS), CHECK_MS);
      await this.#pause(earlier, time, ms);
      this.recordStep(time);
      idleMs = steps === earlier.steps ? idleMs + ms : 0;
      if (!this.hasLeft && !earlier.hasLeft && idleMs >= earlier.#timeoutMs) {
        const error = unknownOutcome(`kvorum: no answer within ${Math.round(idleMs / 1000)} s`);
        earlier.fail(error);
        earlier.cancel?.abort(error);
      }
    }
  }

  get #timeoutMs() {
    if (this.lane === SOCKET || !this.mayStall) return Infinity;
    const moreMs = this.pauseMs + this.footprint.bytes / SLOW_BYTES_PER_MS;
    return (this.lane ? DEADLINE_MS : STALLED_MS) + moreMs - (moreMs % CHECK_MS);
  }

  /**
   * Waits for `ms`, or until `earlier` makes progress. It also sets a real timer, so that a test
   * that never advances its clock does not hang.
   *
   * @param {Write} earlier
   * @param {Time} time
   * @param {number} ms
   */
  async #pause(earlier, time, ms) {
    let wake = () => {};
    const woken = new Promise((resume) => (wake = this.wake = () => resume(undefined)));
    const real = REAL_TIME.setTimeout(wake, ms);
    const manual = time.isManual && time.setTimeout(wake, ms);
    (earlier.waiters ??= new Set()).add(wake);
    await woken;
    earlier.waiters.delete(wake);
    this.wake = undefined;
    REAL_TIME.clearTimeout(real);
    if (time.isManual) time.clearTimeout(manual);
  }
}
