// The one WebSocket of a client to a store, for its calls, watches and presences. It wraps the
// transport by HTTP, which opens the socket, and takes over where there is none.
//
//   client                                        store (cloudflare/store/channel.js)
//   { session: ID }                          ──►
//                                            ◄──  { session, now, endsAt }
//   [{ id, path, body, until, acked, paced } ──►
//    | { cancel: id }, …]                    ◄──  [{ id, answer | error } | { progress, clusterId }
//                                                  | { rewatch } | { session }, …]
//
// The store runs requests in order, and keeps a receipt for each write. So after a break, all calls
// without an answer are sent again. `until` is a write's deadline by the store's clock, and the client
// needs no answers below the id `acked`.

import { REQUEST_BYTES } from '../http/routes.js';
import { abortable } from './abortable.js';
import { Code, EtcdError } from './error.js';
import { PRESENT } from './presence.js';
import { Retries, isRoutine, routine } from './retries.js';
import { REAL_TIME } from './time.js';
import { WRITE, withLeases } from './ttl.js';

/**
 * @typedef {import('./way.js').Way} Way
 * @typedef {{ wall: number, steady: number }} Instant
 *
 * @typedef {object} Call
 * @property {number} id
 * @property {string} path
 * @property {string} body
 * @property {AbortSignal | undefined} signal
 * @property {Instant} madeAt
 * @property {number} [until] is set once the call has been sent
 * @property {boolean} [paced] whether it is part of a backlog, which waits for its token's rate
 * @property {(outcome: unknown) => void} resolve
 *
 * @typedef {import('./way.js').Heard & { path: string, body: string, isCreated?: boolean }} Stream
 */

export const CHANNEL = '/v3/kvorum/socket';
/** The header by which `serveApi` says `on` or `off` for the socket. */
export const OFFER = 'Kvorum-Socket';
/** The calls that the socket carries. None of them waits for another client. */
export const CARRIED =
  /^\/v3\/(kv\/(range|put|deleterange|txn)|lease\/(grant|revoke|keepalive|timetolive)|lock\/unlock|election\/(proclaim|resign)|kvorum\/leave)$/;
/** Those of them that need no receipt. */
export const IDEMPOTENT = /\/(range|keepalive|timetolive)$/;
/** The time from a call until it fails, and after which the store does not apply it. */
export const DEADLINE_MS = 30_000;
/** The requests in one message, and the calls that are sent without an answer. */
export const WINDOW = 200;
/** The reason with which a store ends a socket at its age, or at that of its token. */
export const EXPIRED = 'it has expired';

const WATCH = '/v3/watch';
const MESSAGE_BYTES = 64 * 1024;
/** What a request takes in a message beside its body. */
const ENVELOPE_BYTES = 256;
const CHECK_MS = 1000;
/** The checks without a message after which a socket with calls is replaced. Each time they double. */
const SILENT_CHECKS = 5;
/** A call that has waited so long begins a backlog. */
const BACKLOG_MS = 500;
/** The difference between the two clocks which shows that the device has slept. */
const SLEPT_MS = 5000;
/** The sockets that fail while HTTP works, before HTTP takes over; and the least time for which it does. */
const [BLOCKED_ATTEMPTS, FALLBACK_MS] = [4, 60_000];
/** @type {unknown[]} The codes after which the calls wait for a new socket. The last is that of a restore. */
const TEMPORARY = [Code.Unavailable, Code.Canceled, Code.ResourceExhausted, Code.OutOfRange];

const instant = () => ({ wall: Date.now(), steady: REAL_TIME.now() });
/** The steady clock stops while a device sleeps. @param {Instant} then */
const since = ({ wall, steady }) => Math.max(Date.now() - wall, REAL_TIME.now() - steady);
/** @param {string} text */
const unavailable = (text) => new EtcdError(Code.Unavailable, `kvorum: ${text}`);

/** @implements {Way} */
export class Channel {
  #http;
  #gateway;
  #isOn;
  #fellBackAt = -Infinity;
  #blocked = 0;
  #id = '';
  #lastId = 0;
  /** @type {string | undefined} Changes with the caller's rights, and with the store's history. */
  #session;
  /** @type {ReturnType<Way['stream']> | undefined} */
  #socket;
  /** @type {{ at: Instant, lead: number, endsAt: number } | undefined} Set while the socket is ready. `lead` is that of the store's clock. */
  #greeting;
  /** @type {Map<number, Call>} */
  #calls = new Map();
  /** @type {Map<number, Stream>} */
  #streams = new Map();
  /** @type {Set<number>} The calls and streams that this socket has not carried yet. */
  #unsent = new Set();
  /** @type {Set<Call>} */
  #inFlight = new Set();
  /** @type {number[]} */
  #canceled = [];
  #isFlushDue = false;
  #retries = new Retries(REAL_TIME, { onError() {} });
  /** @type {{ cancel(): void } | undefined} */
  #pause;
  /** @type {any} */
  #timer;
  #silence = { checks: 0, limit: SILENT_CHECKS };

  /**
   * @param {Way} http
   * @param {{ offersSocket?: boolean }} gateway what the last response by HTTP has said
   * @param {boolean} isOn whether to try the socket before a response has offered it
   */
  constructor(http, gateway, isOn) {
    this.#http = http;
    this.#gateway = gateway;
    this.#isOn = isOn;
  }

  get url() {
    return this.#http.url;
  }

  get isStore() {
    return this.#session !== undefined || this.#http.isStore;
  }

  get reorders() {
    if (this.#gateway.offersSocket && REAL_TIME.now() - this.#fellBackAt > FALLBACK_MS)
      this.#isOn = true;
    return !this.#isOn;
  }

  /** @type {Way['call']} */
  async call(path, request, signal) {
    if (this.reorders || !CARRIED.test(path)) return this.#http.call(path, request, signal);
    const id = ++this.#lastId;
    const body = quoted(request);
    const abort = () => this.#calls.has(id) && this.#settle(id, Promise.reject(signal?.reason));
    signal?.addEventListener('abort', abort);
    return new Promise((resolve) => {
      this.#calls.set(id, { id, path, body, signal, madeAt: instant(), resolve });
      this.#unsent.add(id);
      this.#flushSoon();
    }).finally(() => signal?.removeEventListener('abort', abort));
  }

  /** @type {NonNullable<Way['withdraw']>} */
  withdraw(signal) {
    const call = [...this.#calls.values()].findLast((one) => one.signal === signal);
    if (!call || call.until !== undefined) return false;
    this.#fail(call, new EtcdError(Code.Canceled, 'kvorum: a newer put has replaced this one'));
    return true;
  }

  /** @type {Way['stream']} */
  stream(path, request, heard) {
    const body = JSON.stringify(request);
    if (this.reorders || (path !== WATCH && path !== PRESENT) || body.length > REQUEST_BYTES / 2)
      return this.#http.stream(path, request, heard);
    const id = ++this.#lastId;
    this.#streams.set(id, { ...heard, path, body: JSON.stringify(body) });
    this.#unsent.add(id);
    this.#flushSoon();
    return {
      end: () => {
        if (this.#streams.delete(id) && !this.#unsent.delete(id)) this.#canceled.push(id);
        this.#flushSoon();
      },
    };
  }

  /** @param {number} delta */
  hold(delta) {
    this.#http.hold(delta);
  }

  close() {
    const closed = new EtcdError(Code.Canceled, 'this client is closed');
    [this.#isOn, this.#fellBackAt] = [false, Infinity];
    this.#pause?.cancel();
    REAL_TIME.clearTimeout(this.#timer);
    for (const id of this.#calls.keys()) this.#settle(id, Promise.reject(closed));
    this.#disconnect(closed);
    return this.#http.close();
  }

  #flushSoon() {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    Promise.resolve().then(() => {
      this.#isFlushDue = false;
      if (this.#isOn) this.#flush();
    });
  }

  #flush() {
    this.#timer ??= REAL_TIME.setTimeout(() => this.#check(), CHECK_MS);
    if (this.#unsent.size > 0 && this.#isOutdated)
      this.#disconnect(routine(unavailable('the socket has reached its age')));
    if (!this.#socket && !this.#pause && this.#unsent.size > 0) this.#connect();
    if (!this.#greeting) return;
    const cancels = this.#canceled.splice(0).map((id) => `{"cancel":${id}}`);
    const requests = [...cancels, ...this.#takeRequests(this.#greeting.lead)];
    while (requests.length > 0) {
      let bytes = 0;
      const fitting = requests
        .slice(0, WINDOW)
        .filter(({ length }) => (bytes += length) < MESSAGE_BYTES);
      this.#socket?.say?.(`[${requests.splice(0, fitting.length || 1)}]`);
    }
  }

  /** Whether the store would end the socket at its next message, or its clock is no longer known. */
  get #isOutdated() {
    if (!this.#greeting) return false;
    const [{ at, lead, endsAt }, now] = [this.#greeting, REAL_TIME.now()];
    return now + lead >= endsAt || since(at) - (now - at.steady) > SLEPT_MS;
  }

  /** Yields the unsent requests for which the window has room. @param {number} lead */
  *#takeRequests(lead) {
    let bytes = [...this.#inFlight].reduce((sum, { body }) => sum + body.length, 0);
    const [oldest] = this.#calls.values();
    const isBacklog = oldest && (oldest.paced || since(oldest.madeAt) > BACKLOG_MS);
    for (const id of this.#unsent) {
      const call = this.#calls.get(id);
      const { path, body } = call ?? /** @type {Stream} */ (this.#streams.get(id));
      let fields = '';
      if (call) {
        bytes += body.length;
        if (this.#inFlight.size >= WINDOW || bytes > REQUEST_BYTES) return;
        this.#inFlight.add(call);
        call.until ??= Math.floor(REAL_TIME.now() + lead + DEADLINE_MS - since(call.madeAt));
        call.paced ||= isBacklog;
        fields = `"until":${call.until},"acked":${oldest.id},"paced":${call.paced},`;
      }
      this.#unsent.delete(id);
      yield `{"id":${id},"path":"${path}",${fields}"body":${body}}`;
    }
  }

  #connect() {
    this.#id ||= crypto.getRandomValues(new Uint32Array(4)).join();
    const socket = this.#http.stream(
      CHANNEL,
      { session: this.#id },
      {
        hear: (message) => socket === this.#socket && this.#hear(message),
        lost: (error) => socket === this.#socket && this.#lost(error),
      },
    );
    this.#socket = socket;
  }

  /** @param {any} message */
  #hear(message) {
    const greeting = this.#greeting;
    this.#silence.checks = 0;
    if (!greeting) return this.#greet(message);
    for (const { id, answer, error, now, progress, clusterId, rewatch, session } of message) {
      const failure = error && new EtcdError(error.code, error.message);
      const stream = this.#streams.get(id);
      if (session) this.#session = session;
      if (now) greeting.lead = Math.max(greeting.lead, now - REAL_TIME.now());
      if (this.#calls.has(id)) {
        this.#silence.limit = SILENT_CHECKS;
        this.#settle(id, failure ? Promise.reject(failure) : answer);
      } else if (stream && failure) {
        this.#streams.delete(id);
        stream.lost(failure);
      } else if (stream) {
        stream.isCreated ||= answer.created;
        stream.hear(answer);
      } else if (progress || rewatch) {
        const woken = rewatch && routine(unavailable('the store has woken'));
        for (const watch of [...this.#streams.values()].filter((one) => one.isCreated)) {
          if (woken) watch.lost(woken);
          else watch.hear({ header: { revision: progress, cluster_id: clusterId } });
        }
      }
    }
    return undefined;
  }

  /** @param {{ session: string, now: number, endsAt: number }} greeting */
  #greet({ session, now, endsAt }) {
    for (const call of this.#calls.values()) {
      if (session !== this.#session && mayBeApplied(call))
        this.#fail(call, unavailable("the store's history or the caller's rights have changed"));
    }
    this.#session = session;
    this.#greeting = { at: instant(), lead: now - REAL_TIME.now(), endsAt };
    this.#blocked = 0;
    this.#retries.succeeded();
    this.#flushSoon();
  }

  /** @param {any} error has `status` if the socket has not opened, but a request was answered */
  #lost(error) {
    const { code, status } = error;
    const wasReady = Boolean(this.#greeting);
    if (wasReady && code === Code.Unauthenticated && error.message.endsWith(EXPIRED)) {
      this.#retry(routine(unavailable('the socket has reached its age')));
    } else if (!wasReady && this.#isMissing(error)) {
      this.#fallBack();
    } else if (TEMPORARY.includes(code)) {
      // The callers of reads repeat them by themselves, for a shorter time.
      for (const call of this.#calls.values()) {
        const isRefused = status === 429 && call.until === undefined;
        if (!wasReady && !isRoutine(error) && (IDEMPOTENT.test(call.path) || isRefused))
          this.#fail(call, error);
        else call.paced = true;
      }
      this.#retry(error);
    } else {
      for (const call of this.#calls.values()) this.#fail(call, error);
      this.#retry(error);
    }
  }

  /** Whether the server has no socket for this client. By HTTP it then says why. @param {any} error */
  #isMissing({ code, status }) {
    if (code === Code.Unauthenticated || status === 429 || status >= 500) return false;
    if (status === undefined) return code !== Code.Unavailable;
    // A Worker's own CORS headers may hide the offer.
    const isOffered = this.#gateway.offersSocket || this.#session !== undefined;
    // A server may have come back between the socket and the request.
    return !isOffered || ++this.#blocked >= BLOCKED_ATTEMPTS;
  }

  /** @param {Error} error */
  #retry(error) {
    this.#disconnect(error);
    this.#pause = this.#retries.after(error, undefined, () => {
      this.#pause = undefined;
      this.#flushSoon();
    });
  }

  /** Hands the calls to HTTP. Their callers count on their order, so each write waits for the last. */
  #fallBack() {
    [this.#isOn, this.#fellBackAt] = [false, REAL_TIME.now()];
    const error = unavailable('the server has no socket for this client');
    /** @type {Promise<unknown>} */
    let last = Promise.resolve();
    for (const call of this.#calls.values()) if (mayBeApplied(call)) this.#fail(call, error);
    for (const { id, path, body, signal, madeAt } of this.#calls.values()) {
      const answer = last.then(() => {
        if (since(madeAt) > DEADLINE_MS) throw unavailable('the store has not answered in time');
        return callByHttp(this.#http, path, JSON.parse(JSON.parse(body)), signal);
      });
      if (!IDEMPOTENT.test(path))
        last = abortable(answer, AbortSignal.timeout(DEADLINE_MS)).catch(() => {});
      this.#settle(id, abortable(answer, signal));
    }
    this.#disconnect(routine(error));
  }

  /** Ends the socket. The owners of its streams open them again. @param {Error} error */
  #disconnect(error) {
    const [socket, streams] = [this.#socket, [...this.#streams.values()]];
    this.#socket = this.#greeting = undefined;
    this.#silence.checks = 0;
    this.#streams.clear();
    this.#inFlight.clear();
    this.#canceled = [];
    this.#unsent = new Set(this.#calls.keys());
    socket?.end();
    for (const { lost } of streams) lost(error);
  }

  /** Runs while calls wait, and once after the last request. */
  #check() {
    this.#timer = undefined;
    for (const call of this.#calls.values()) {
      if (since(call.madeAt) < DEADLINE_MS) break;
      this.#fail(call, unavailable(`the store has not answered within ${DEADLINE_MS / 1000} s`));
    }
    if (this.#calls.size > 0) {
      if (this.#socket && ++this.#silence.checks > this.#silence.limit) {
        this.#silence.limit = Math.min(2 * this.#silence.limit, DEADLINE_MS / CHECK_MS);
        this.#lost(unavailable('the connection has gone silent'));
      }
      this.#flushSoon();
    } else if (this.#streams.size === 0 && !globalThis.document) {
      // An open socket would keep the process alive.
      this.#disconnect(unavailable('the socket is idle'));
    }
  }

  /** @param {Call} call @param {Error} error */
  #fail(call, error) {
    const text = `${error.message}; the write may have been applied`;
    const failure = mayBeApplied(call) ? new EtcdError(Code.Unavailable, text) : error;
    this.#settle(call.id, Promise.reject(failure));
  }

  /** @param {number} id @param {unknown} outcome an answer, or a promise */
  #settle(id, outcome) {
    const call = this.#calls.get(id);
    if (!call) return;
    this.#calls.delete(id);
    this.#unsent.delete(id);
    this.#inFlight.delete(call);
    call.resolve(outcome);
    this.#flushSoon();
  }
}

/** @param {Call} call */
const mayBeApplied = ({ until, path }) => until !== undefined && !IDEMPOTENT.test(path);

/**
 * Makes a call that was meant for the socket. A write with a `ttl` takes all its steps here, as it would
 * in a store, so that the next call cannot come between its grant and its put.
 *
 * @param {Way} http
 * @param {string} path
 * @param {any} request
 * @param {AbortSignal | undefined} signal
 */
async function callByHttp(http, path, request, signal) {
  const write = request?.[WRITE];
  if (!write) return http.call(path, request, signal);
  const call = (/** @type {string} */ name, body = {}) => http.call(`/v3/${name}`, body, signal);
  const send = () => call(write.key === undefined ? 'kv/txn' : 'kv/put', write);
  return { [WRITE]: await withLeases({ call }, write, send, { signal }, {}) };
}

/** A request as a string in JSON. A message that is too large would end the socket. @param {object} request */
function quoted(request) {
  const body = JSON.stringify(JSON.stringify(request));
  if (body.length + ENVELOPE_BYTES <= REQUEST_BYTES) return body;
  throw new EtcdError(
    Code.ResourceExhausted,
    `a request of more than ${REQUEST_BYTES} bytes of JSON`,
  );
}
