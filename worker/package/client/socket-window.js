// Flow control on a store's socket: which of the queued requests may be sent now. It limits the
// number and the bytes of the calls in flight, and paces writes to the token's rate.

import { REQUEST_BYTES } from '../http/routes.js';
import { since } from './instant.js';
import { IDEMPOTENT, WINDOW } from './protocol.js';

/** @import { Call, PendingCalls } from './socket-calls.js' */
/** @import { Ready } from './socket-connection.js' */

/** @typedef {{ id: number, path: string, body: string }} Queued a call, or the start of a stream */

export const WATCH = '/v3/watch';
export const KEEP_ALIVE = '/v3/lease/keepalive';
/**
 * Once the oldest call has waited this long, the calls count as a backlog, and are sent as `paced`.
 */
const BACKLOG_MS = 500;

export class SendWindow {
  #calls;
  #isInteractive;
  /**
   * The requests that have not been sent on the current socket.
   *
   * @type {Set<Queued>}
   */
  #unsent = new Set();
  /**
   * The requests in `#unsent` that may be sent even if the window is full.
   *
   * @type {Set<Queued>}
   */
  #urgent = new Set();
  /** @type {Set<Call>} */
  #inFlight = new Set();
  /**
   * The IDs of the streams that the store must be asked to cancel.
   *
   * @type {number[]}
   */
  #canceled = [];

  /** @param {PendingCalls} calls @param {boolean} isInteractive */
  constructor(calls, isInteractive) {
    this.#calls = calls;
    this.#isInteractive = isInteractive;
  }

  get hasUnsent() {
    return this.#unsent.size > 0;
  }

  /** The age of the oldest call in flight, or 0 if there is none. */
  get oldestMs() {
    const [oldest] = this.#inFlight;
    return oldest ? since(oldest.from) : 0;
  }

  /** @param {Queued} request */
  add(request) {
    const { path } = request;
    const onlyReads = path === WATCH || IDEMPOTENT.test(path);
    if (path === KEEP_ALIVE || (this.#isInteractive && onlyReads)) this.#urgent.add(request);
    this.#unsent.add(request);
  }

  /** @param {Call} call one that is settled */
  delete(call) {
    this.#dequeue(call);
    this.#inFlight.delete(call);
  }

  /**
   * Drops a stream that is still queued, or else queues its cancellation.
   *
   * @param {Queued} stream
   */
  cancel(stream) {
    if (!this.#dequeue(stream)) this.#canceled.push(stream.id);
  }

  clear() {
    this.#inFlight.clear();
    this.#canceled = [];
    this.#unsent.clear();
    this.#urgent.clear();
  }

  /**
   * Yields the cancellations, and then the unsent requests that fit into the window, each as JSON.
   * Marks them as sent.
   *
   * @param {Ready} greeting
   */
  *take(greeting) {
    for (const id of this.#canceled.splice(0)) yield `{"cancel":${id}}`;
    const { rate = Infinity } = greeting;
    let [bytes, writes] = [0, 0];
    const count = (/** @type {Call} */ { body, persists }) => {
      bytes += body.length;
      writes += Number(persists);
    };
    this.#inFlight.forEach(count);
    const [oldest] = this.#calls.values();
    const isBacklog = oldest && (oldest.paced || since(oldest.from) > BACKLOG_MS);
    for (const requests of [this.#unsent, this.#urgent]) {
      const window = requests === this.#urgent ? 2 * WINDOW : WINDOW;
      for (const request of requests) {
        const { id, path, body } = request;
        const call = this.#calls.get(id);
        let fields = `"paced":${this.#isInteractive}`;
        if (call) {
          if (this.#inFlight.size >= window || bytes + body.length > REQUEST_BYTES) break;
          // Send only as many writes as the token's rate allows in half a second. The others stay
          // here, where newer puts can still replace them.
          if (call.persists && writes >= rate / 2) break;
          count(call);
          this.#inFlight.add(call);
          this.#calls.recordSent(call, greeting);
          call.paced ||= this.#isInteractive || isBacklog;
          fields = `"until":${call.until},"acked":${oldest.id},"paced":${call.paced}`;
        }
        this.#dequeue(request);
        yield `{"id":${id},"path":"${path}","body":${body},${fields}}`;
      }
    }
  }

  /** @param {Queued} request */
  #dequeue(request) {
    this.#urgent.delete(request);
    return this.#unsent.delete(request);
  }
}
