// One write of a client, from its call to its outcome. It keeps its place through all its requests.

import { DEADLINE_MS } from './protocol.js';
import { unknownOutcome } from './outcome.js';
import { REAL_TIME } from './time.js';
import { QueueEntry } from './write-queue.js';

/** The lane of a store's socket, which ends its own calls when they stall. */
export const SOCKET = 'socket';
/** The time without an answer after which a write fails if another one waits for it, … */
const STALLED_MS = 10_000;
/** … beside the time that its bytes take on a slow line. */
const SLOW_BYTES_PER_MS = 10;
const CHECK_MS = STALLED_MS / 2;
/** The time for an overdue answer, which a frozen tab may not have read yet. */
const GRACE_MS = 200;

export class Write extends QueueEntry {
  /** Counts the signs that the write is not stalled. */
  steps = 0;
  /** The pause before its next attempt. */
  pauseMs = 0;
  hasWaited = false;
  /** False if its transport ends it in time. */
  mayStall = true;
  /** The coalesced puts that share its outcome. */
  replaces = 0;
  /** Whether a transport has got any of its requests. */
  hasBegun = false;
  /** Set once a write with a `ttl` only has to revoke its unused leases. */
  isApplied = false;
  /** @type {string | undefined} A guest's user at the time of the call. Its member sends it as no other. */
  author;
  /** @type {(() => boolean) | undefined} Set by a transport that can take an unsent request back. */
  withdraw;
  /** @type {AbortController | undefined} Cancels its request by HTTP. */
  cancel;
  /** @type {((error: unknown) => void)} Ends it at once. */
  fail = () => {};
  /** @type {(outcome: any) => void} */
  resolve = () => {};
  /** @type {(() => void) | undefined} Set while it waits. */
  wake;
  abort = () => this.fail(this.call.signal?.reason);

  /**
   * @param {import('./footprint.js').Footprint} footprint
   * @param {boolean} conflictsWithAll
   * @param {import('./session.js').Call} call
   * @param {number} madeAt
   */
  constructor(footprint, conflictsWithAll, call, madeAt) {
    super(footprint.accesses, conflictsWithAll);
    this.footprint = footprint;
    this.call = call;
    this.madeAt = madeAt;
    this.steppedAt = madeAt;
  }

  /** A member proposes the writes that need no space first, so they cannot share a lane with puts. */
  get kind() {
    return this.call.isIncrement ? 'increments' : this.footprint.hasPut ? 'puts' : 'deletions';
  }

  /** @param {import('./time.js').Time} time */
  recordStep(time) {
    this.steps += 1;
    this.steppedAt = time.now();
  }

  /**
   * Waits until an earlier write is sent or has ended, and ends it if it stalls. The waiter has the
   * timer, because a Worker on Cloudflare drops the timers and calls of a request that is over.
   *
   * @param {Write} earlier
   * @param {import('./time.js').Time} time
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

  /** A test that never advances its clock must not hang. @param {Write} earlier @param {import('./time.js').Time} time @param {number} ms */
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
