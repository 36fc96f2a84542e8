// The plain puts and deletions of a client and its namespaces, from their call to their outcome. They
// are shown to optimistic `live()` views, and those of one key keep their order:
//
//   call ──► views ──► wait for the key's last write, if the transport reorders ──► send ──► views

import { abortable } from './abortable.js';
import { DEADLINE_MS } from './channel.js';
import { overlap, rangeOf } from './overlay.js';
import { REAL_TIME } from './time.js';

/**
 * @typedef {object} Write
 * @property {{ key: string, range_end?: string, value?: string, ignore_value?: boolean, ignore_lease?: boolean }} request with the full keys; a deletion has no value
 * @property {(signal?: AbortSignal) => Promise<any>} send
 * @property {AbortSignal | undefined} signal
 * @property {boolean} coalesces
 * @property {number} madeAt
 * @property {(outcome: Promise<any>) => void} resolve
 * @property {Promise<any>} outcome
 * @property {Promise<void>} passed resolves when it has ended or stalled, or is replaced
 * @property {() => void} pass
 * @property {Promise<unknown>} [turn] is set if it waits for writes beside those of its queue
 * @property {boolean} [isOrdered] whether it was sent by a transport that keeps its place
 *
 * @typedef {{ sent?: Write, inFlight: Set<Write>, waiting: Write[] }} Queue `sent` is the last one, while any is in flight
 */

/** The time after which a write without an answer lets the next one of its key go. */
const STALLED_MS = 10_000;
/** How long a call is tried anew while nobody takes it. */
export const PATIENCE_MS = 5000;

export class OwnWrites {
  #way;
  /** @type {Set<Write>} */
  #pending = new Set();
  /** @type {Set<Write>} The pending deletions of ranges. */
  #ranges = new Set();
  /** @type {Set<(write: Write) => void>} */
  #views = new Set();
  /** @type {Map<string, Queue>} By key. */
  #queues = new Map();

  /** @param {import('./way.js').Way} way */
  constructor(way) {
    this.#way = way;
  }

  get hasViews() {
    return this.#views.size > 0;
  }

  /** Tells a view of each pending write, until the returned function is called. @param {(write: Write) => void} view */
  observe(view) {
    this.#views.add(view);
    for (const write of [...this.#pending]) view(write);
    return () => void this.#views.delete(view);
  }

  /**
   * @param {Write['request']} request
   * @param {Write['send']} send
   * @param {{ signal?: AbortSignal, coalesce?: boolean }} options
   */
  run(request, send, { signal, coalesce }) {
    signal?.throwIfAborted();
    const coalesces = coalesce === true && request.value !== undefined && !request.ignore_value;
    const write = /** @type {Write} */ ({ request, send, coalesces, madeAt: REAL_TIME.now() });
    // A transport knows the call that it is to withdraw by its signal.
    write.signal = coalesces ? AbortSignal.any(signal ? [signal] : []) : signal;
    write.outcome = abortable(new Promise((resolve) => (write.resolve = resolve)), signal);
    write.passed = new Promise((resolve) => (write.pass = resolve));
    const forget = () => {
      this.#pending.delete(write);
      this.#ranges.delete(write);
      write.pass();
    };
    write.outcome.then(forget, forget);
    if (this.#way.reorders !== undefined) this.#orderWithRanges(write);
    this.#pending.add(write);
    if (this.#way.reorders === undefined) write.resolve(send(signal));
    else if (request.range_end) write.resolve(this.#sendInTurn(write));
    else this.#enqueue(write);
    for (const view of [...this.#views]) view(write);
    return write.outcome;
  }

  /** Lets the deletion of a range wait for the earlier writes in it, and the later ones for it. @param {Write} write */
  #orderWithRanges(write) {
    const { request } = write;
    // The transport may have changed since an earlier write.
    const earlier = [...(request.range_end ? this.#pending : this.#ranges)].filter(
      (other) =>
        (this.#way.reorders || !other.isOrdered) &&
        overlap(rangeOf(request), rangeOf(other.request)),
    );
    if (request.range_end) this.#ranges.add(write);
    if (earlier.length === 0) return;
    // A put from after the deletion must not replace one that the deletion waits for.
    for (const other of earlier) other.coalesces = false;
    write.turn = Promise.all(earlier.map(({ passed }) => passed));
  }

  /** The time until a write counts as stalled begins when it is sent. @param {Write} write */
  #sendInTurn(write) {
    write.isOrdered = !this.#way.reorders && !write.turn;
    const send = () => {
      const ms = STALLED_MS + (this.#way.reorders ? 0 : DEADLINE_MS);
      const timer = REAL_TIME.setTimeout(write.pass, ms);
      timer.unref?.();
      write.passed.then(() => REAL_TIME.clearTimeout(timer));
      return write.send(write.signal);
    };
    return write.turn ? write.turn.then(send) : send();
  }

  /** @param {Write} write */
  #enqueue(write) {
    const { key } = write.request;
    const queue = this.#queues.get(key) ?? { inFlight: new Set(), waiting: [] };
    this.#queues.set(key, queue);
    const last = queue.waiting.at(-1) ?? queue.sent;
    // A put that keeps the key's lease needs the put that sets it.
    const needsLast = write.request.ignore_lease && !last?.request.ignore_lease;
    const mayReplace = write.coalesces && last?.coalesces && !needsLast;
    if (mayReplace && (queue.waiting.pop() || this.#way.withdraw?.(last.signal))) {
      last.resolve(write.outcome);
      last.pass();
    }
    queue.waiting.push(write);
    this.#advance(key, queue);
  }

  /** @param {string} key @param {Queue} queue */
  #advance(key, queue) {
    while (!queue.sent || (queue.sent.isOrdered && !this.#way.reorders)) {
      const write = queue.waiting.shift();
      if (!write) break;
      this.#send(write, queue);
    }
    if (!queue.sent) this.#queues.delete(key);
  }

  /** @param {Write} write @param {Queue} queue */
  #send(write, queue) {
    const release = () => {
      if (!queue.inFlight.delete(write) || queue.inFlight.size > 0) return;
      queue.sent = undefined;
      this.#advance(write.request.key, queue);
    };
    queue.sent = write;
    queue.inFlight.add(write);
    write.passed.then(release);
    const answer = this.#sendInTurn(write);
    const end = (/** @type {any} */ result) => {
      write.resolve(answer);
      // While the server is down, the waiting writes do not each get the whole time again.
      while (result?.unsent && REAL_TIME.now() - queue.waiting[0]?.madeAt >= PATIENCE_MS)
        queue.waiting.shift()?.resolve(answer);
      release();
    };
    answer.then(end, end);
  }
}
