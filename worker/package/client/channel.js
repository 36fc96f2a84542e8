// The single WebSocket that carries a client's calls, watches and presences to a store. It wraps
// the HTTP transport, which opens the socket and is the fallback if no socket is available.
// protocol.js describes the messages.

import { REQUEST_BYTES } from '../http/routes.js';
import { isKind } from './error-kinds.js';
import { Code, EtcdError } from './error.js';
import { isTransientRefusal, unknownOutcome, withOutcome } from './outcome.js';
import { Assembly, RECEIVING, piecesOf } from './pieces.js';
import { PRESENT } from './presence.js';
import { CARRIED, CHANNEL, DEADLINE_MS, IDEMPOTENT, WINDOW } from './protocol.js';
import { Retries, isRoutine, routine } from './retries.js';
import { REAL_TIME } from './time.js';

/**
 * @typedef {import('./transport.js').Transport} Transport
 * @typedef {{ wall: number, steady: number }} Instant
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
 * @typedef {import('./transport.js').StreamListener & { path: string, body: string, isCreated?: boolean }} Stream
 * @typedef {{ session: string, now: number, endsAt: number, user: string, pieces: boolean, upload?: { id: number, offset: number }, receiptMs: number, rate?: number }} Greeting
 */

const [WATCH, KEEP_ALIVE] = ['/v3/watch', '/v3/lease/keepalive'];
const MESSAGE_BYTES = 64 * 1024;
/** The bytes that a request adds to a message in addition to its body. */
const ENVELOPE_BYTES = 256;
const CHECK_MS = 1000;
/**
 * A socket with pending calls is replaced after this many checks without a message. The limit
 * doubles with each such replacement, in case the connection is only slow.
 */
const SILENT_CHECKS = 5;
/**
 * How long the connection counts as busy after a piece of a large message. It is also the least
 * interval between two `RECEIVING` messages.
 */
const BUSY_MS = 2000;
/**
 * Once the oldest call has waited this long, the calls count as a backlog, and are sent as `paced`.
 */
const BACKLOG_MS = 500;
/** If the wall clock gains this much on the monotonic clock, the device has slept. */
const SLEPT_MS = 5000;
/**
 * The number of sockets that must fail while HTTP works before the client falls back to HTTP, and
 * the least time for which it then stays with HTTP.
 */
const [BLOCKED_ATTEMPTS, FALLBACK_MS] = [4, 60_000];
/**
 * The error codes after which pending calls wait for a new socket instead of failing. `OutOfRange`
 * means that the store was restored.
 *
 * @type {unknown[]}
 */
const TEMPORARY = [Code.Unavailable, Code.Canceled, Code.ResourceExhausted, Code.OutOfRange];

const instant = () => ({ wall: Date.now(), steady: REAL_TIME.now() });
/**
 * The milliseconds since an instant. It also uses the wall clock, because the monotonic clock stops
 * while a device sleeps.
 *
 * @param {Instant} then
 */
const since = ({ wall, steady }) => Math.max(Date.now() - wall, REAL_TIME.now() - steady);
/** @param {string} text */
const unavailable = (text, unsent = false) =>
  new EtcdError(Code.Unavailable, `kvorum: ${text}`, { unsent });

/** @implements {Transport} */
export class Channel {
  #http;
  #gateway;
  #isOn;
  #isInteractive;
  #onOtherUser;
  #fellBackAt = -Infinity;
  #blocked = 0;
  #id = '';
  #lastId = 0;
  /**
   * The store's name for this session. It changes when the caller's rights change, and when the
   * store is restored or deleted.
   *
   * @type {string | undefined}
   */
  #session;
  /** @type {string | undefined} */
  #user;
  /** The reason why the last socket was lost, for the error of a call that times out. */
  #cause = '';
  /** @type {ReturnType<Transport['stream']> | undefined} */
  #socket;
  /**
   * The store's greeting, set while the socket is ready. `lead` is how far the store's clock is
   * ahead of the client's.
   *
   * @type {Greeting & { at: Instant, lead: number, assembly: Assembly } | undefined}
   */
  #greeting;
  /** @type {Map<number, Call>} */
  #calls = new Map();
  /** @type {Map<number, Stream>} */
  #streams = new Map();
  /**
   * The IDs of the calls and streams that have not been sent on the current socket.
   *
   * @type {Set<number>}
   */
  #unsent = new Set();
  /**
   * The IDs in `#unsent` that may be sent even if the window is full.
   *
   * @type {Set<number>}
   */
  #urgent = new Set();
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
  /** When the last answer or piece arrived. */
  #progressAt = instant();
  /** When the last piece was sent or received, or a lease renewal was aborted. */
  #busyAt = -Infinity;
  #sentAt = -Infinity;

  /**
   * @param {Transport} http
   * @param {{ offersSocket?: boolean }} gateway knows whether the last HTTP response offered a
   *   socket
   * @param {object} settings
   * @param {boolean} settings.isOn whether to try the socket before a response has offered it
   * @param {boolean} settings.isInteractive
   * @param {(token: undefined) => void} settings.onOtherUser closes this channel
   */
  constructor(http, gateway, { isOn, isInteractive, onOtherUser }) {
    this.#isInteractive = isInteractive;
    this.#onOtherUser = onOtherUser;
    this.#http = http;
    this.#gateway = gateway;
    this.#isOn = isOn;
  }

  get url() {
    return this.#http.url;
  }

  /** @returns {import('./transport.js').Capabilities} */
  get capabilities() {
    return {
      isStore: this.#session !== undefined || this.#http.capabilities.isStore,
      order: this.#usesSocket ? 'serial' : undefined,
    };
  }

  get #usesSocket() {
    if (this.#isOn) return true;
    return Boolean(this.#gateway.offersSocket) && REAL_TIME.now() - this.#fellBackAt > FALLBACK_MS;
  }

  /** @type {Transport['call']} */
  async call(path, request, signal, _, write) {
    this.#isOn = this.#usesSocket;
    // While the socket is busy with a large transfer, a lease renewal goes by HTTP. The lease could
    // expire if its renewal waited behind the transfer.
    if (!this.#isOn || !CARRIED.test(path) || (path === KEEP_ALIVE && this.#isBusy))
      return this.#http.call(path, request, signal);
    const id = ++this.#lastId;
    const body = quoted(request);
    const persists = this.#isInteractive && Boolean(write);
    const timeoutMs = persists ? Infinity : DEADLINE_MS;
    const abort = () => {
      if (path === KEEP_ALIVE) this.#busyAt = REAL_TIME.now();
      if (this.#calls.has(id)) this.#settle(id, Promise.reject(signal?.reason));
    };
    signal?.addEventListener('abort', abort);
    if (write) write.withdraw = () => this.#withdraw(id);
    return new Promise((resolve) => {
      this.#calls.set(id, { id, path, body, from: instant(), timeoutMs, persists, resolve });
      this.#queue(id, path);
    }).finally(() => signal?.removeEventListener('abort', abort));
  }

  /** @type {Transport['stream']} */
  stream(path, request, listener) {
    const body = JSON.stringify(request);
    this.#isOn = this.#usesSocket;
    if (!this.#isOn || (path !== WATCH && path !== PRESENT) || body.length > REQUEST_BYTES / 2)
      return this.#http.stream(path, request, listener);
    const id = ++this.#lastId;
    this.#streams.set(id, { ...listener, path, body: JSON.stringify(body) });
    this.#queue(id, path);
    return {
      end: () => {
        if (this.#streams.delete(id) && !this.#dequeue(id)) this.#canceled.push(id);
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
    for (const call of this.#calls.values())
      this.#settle(call.id, Promise.reject(withOutcome(closed, !mayBeApplied(call))));
    this.#disconnect(closed);
    return this.#http.close();
  }

  /** @param {number} id */
  #withdraw(id) {
    const call = this.#calls.get(id);
    if (!call || call.until !== undefined) return false;
    this.#fail(call, new EtcdError(Code.Canceled, 'kvorum: a newer put has replaced this one'));
    return true;
  }

  /** @param {number} id @param {string} path */
  #queue(id, path) {
    const onlyReads = path === WATCH || IDEMPOTENT.test(path);
    if (path === KEEP_ALIVE || (this.#isInteractive && onlyReads)) this.#urgent.add(id);
    this.#unsent.add(id);
    this.#flushSoon();
  }

  /** @param {number} id */
  #dequeue(id) {
    this.#urgent.delete(id);
    return this.#unsent.delete(id);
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
    if (this.#unsent.size > 0 && this.#isOutdated) {
      // Keep the socket while an answer is arriving in pieces: a large one may take longer than a
      // socket's lifetime, and would then never arrive.
      if (this.#greeting?.assembly.text) return;
      this.#disconnect(routine(unavailable('the socket has reached its age')));
    }
    if (!this.#socket && !this.#pause && this.#unsent.size > 0) this.#connect();
    if (!this.#greeting) return;
    const cancels = this.#canceled.splice(0).map((id) => `{"cancel":${id}}`);
    const requests = [...cancels, ...this.#takeRequests(this.#greeting)];
    while (requests.length > 0) {
      let bytes = 0;
      const fitting = requests
        .slice(0, WINDOW)
        .filter(({ length }) => (bytes += length) < MESSAGE_BYTES);
      this.#send(`[${requests.splice(0, fitting.length || 1)}]`);
    }
  }

  /** @param {string} message */
  #send(message) {
    this.#sentAt = REAL_TIME.now();
    const greeting = /** @type {Greeting} */ (this.#greeting);
    const { id = 0, offset = 0 } = greeting.upload ?? {};
    // Resume an upload that the last socket left unfinished. This works because a large request has
    // a message to itself, and only the end of that message differs between attempts.
    const isBegun = offset > MESSAGE_BYTES && offset < (this.#calls.get(id)?.body.length ?? 0);
    const from = isBegun && message.startsWith(`[{"id":${id},`) ? offset : 0;
    for (const text of greeting.pieces ? piecesOf(message, from) : [message]) {
      if (text !== message) [this.#busyAt, greeting.upload] = [this.#sentAt, undefined];
      this.#socket?.say?.(text);
    }
  }

  get #isBusy() {
    const [oldest] = this.#inFlight;
    return REAL_TIME.now() - this.#busyAt < BUSY_MS || (oldest && since(oldest.from) > BUSY_MS);
  }

  /**
   * Whether the socket must be replaced before it is used: the store would close it at the next
   * message, or the device has slept, so that `lead` is no longer valid.
   */
  get #isOutdated() {
    if (!this.#greeting) return false;
    const { at, lead, endsAt } = this.#greeting;
    const now = REAL_TIME.now();
    return now + lead >= endsAt || since(at) - (now - at.steady) > SLEPT_MS;
  }

  /**
   * Yields the unsent requests that fit into the window, and marks them as sent.
   *
   * @param {Greeting & { lead: number }} greeting
   */
  *#takeRequests({ lead, rate = Infinity, receiptMs }) {
    let [bytes, writes] = [0, 0];
    const count = (/** @type {Call} */ { body, persists }) => {
      bytes += body.length;
      writes += Number(persists);
    };
    this.#inFlight.forEach(count);
    const [oldest] = this.#calls.values();
    const isBacklog = oldest && (oldest.paced || since(oldest.from) > BACKLOG_MS);
    for (const ids of [this.#unsent, this.#urgent]) {
      const window = ids === this.#urgent ? 2 * WINDOW : WINDOW;
      for (const id of ids) {
        const call = this.#calls.get(id);
        const { path, body } = call ?? /** @type {Stream} */ (this.#streams.get(id));
        let fields = `"paced":${this.#isInteractive}`;
        if (call) {
          if (this.#inFlight.size >= window || bytes + body.length > REQUEST_BYTES) break;
          // Send only as many writes as the token's rate allows in half a second. The others stay
          // here, where newer puts can still replace them.
          if (call.persists && writes >= rate / 2) break;
          count(call);
          this.#inFlight.add(call);
          if (call.timeoutMs === Infinity) [call.from, call.timeoutMs] = [instant(), receiptMs];
          call.isCopy = call.until !== undefined;
          call.until ??= Math.floor(REAL_TIME.now() + lead + this.#leftMs(call));
          call.paced ||= this.#isInteractive || isBacklog;
          fields = `"until":${call.until},"acked":${oldest.id},"paced":${call.paced}`;
        }
        this.#dequeue(id);
        yield `{"id":${id},"path":"${path}","body":${body},${fields}}`;
      }
    }
  }

  /**
   * The time until a call times out. Progress on the socket extends it.
   *
   * @param {Call} call
   */
  #leftMs({ from, timeoutMs }) {
    return Math.max(timeoutMs - since(from), DEADLINE_MS - since(this.#progressAt));
  }

  #connect() {
    this.#id ||= crypto.getRandomValues(new Uint32Array(4)).join();
    const socket = this.#http.stream(
      CHANNEL,
      { session: this.#id, pieces: true },
      {
        hear: (message) => socket === this.#socket && this.#onMessage(message),
        lost: (error) => socket === this.#socket && this.#onSocketLost(error),
      },
    );
    this.#socket = socket;
  }

  /**
   * @param {any} message a string if it is a piece of a large message
   * @returns {void}
   */
  #onMessage(message) {
    const greeting = this.#greeting;
    this.#silence.checks = 0;
    if (!greeting) return this.#onGreeting(message);
    const isPiece = typeof message === 'string';
    if (isPiece || message.length === 0)
      [this.#progressAt, this.#busyAt] = [instant(), REAL_TIME.now()];
    const isAwaited = isPiece || this.#calls.size > 0;
    if (isAwaited && REAL_TIME.now() - this.#sentAt > BUSY_MS) this.#send(RECEIVING);
    if (isPiece) {
      const whole = greeting.assembly.add(message);
      if (whole) this.#flushSoon();
      return whole ? this.#onMessage(JSON.parse(whole).result) : undefined;
    }
    for (const { id, answer, error, now, progress, clusterId, rewatch, session } of message) {
      const failure = error && new EtcdError(error.code, error.message);
      const stream = this.#streams.get(id);
      if (session) this.#session = session;
      if (now) greeting.lead = Math.max(greeting.lead, now - REAL_TIME.now());
      if (this.#calls.has(id)) {
        this.#silence.limit = SILENT_CHECKS;
        this.#progressAt = instant();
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

  /** @param {Greeting} greeting */
  #onGreeting(greeting) {
    const { session, user, upload, now, receiptMs } = greeting;
    if (!receiptMs) {
      const text = 'kvorum: this store runs a release before 0.5.0: redeploy its Worker';
      const error = new EtcdError(Code.FailedPrecondition, text);
      for (const call of this.#calls.values()) this.#fail(call, error);
      return this.#retry(error);
    }
    if (user !== (this.#user ?? user)) return this.#onOtherUser(undefined);
    this.#user = user;
    // If the store has only the beginning of a request, it has not run that request or any later
    // one. These calls count as unsent again.
    const isCutOff = upload && session === this.#session && !this.#calls.get(upload.id)?.isCopy;
    for (const call of this.#calls.values()) {
      if (!isCutOff || call.id < upload.id || call.isCopy) continue;
      call.until = undefined;
      if (call.persists) call.timeoutMs = Infinity;
    }
    this.#expire();
    for (const call of [...this.#calls.values()].filter(mayBeApplied)) {
      if (session !== this.#session)
        this.#fail(call, unavailable("the store's history or the caller's rights have changed"));
      else if (now >= Number(call.until))
        this.#fail(call, unavailable('the store may no longer have a receipt'));
    }
    this.#session = session;
    const lead = now - REAL_TIME.now();
    this.#greeting = { ...greeting, at: instant(), lead, assembly: new Assembly() };
    [this.#blocked, this.#cause] = [0, ''];
    this.#retries.succeeded();
    this.#flushSoon();
  }

  /** @param {any} error has `status` if the socket did not open, but the server answered by HTTP */
  #onSocketLost(error) {
    const { code, status } = error;
    const wasReady = Boolean(this.#greeting);
    if (wasReady && isKind(error, 'TokenExpired')) {
      this.#retry(routine(unavailable('the socket has reached its age')));
    } else if (!wasReady && !isKind(error, 'Overloaded') && this.#isMissing(error)) {
      this.#fallBack();
    } else if (TEMPORARY.includes(code)) {
      // If no socket could be opened, fail the reads. Their callers retry them, with a shorter
      // timeout.
      for (const call of this.#calls.values()) {
        const isRefused =
          (status === 429 || isKind(error, 'Overloaded')) &&
          call.until === undefined &&
          !call.persists;
        if (!wasReady && !isRoutine(error) && (IDEMPOTENT.test(call.path) || isRefused))
          this.#fail(call, error);
        else call.paced = true;
      }
      this.#retry(error);
    } else {
      for (const call of this.#calls.values())
        if (!call.persists || !isTransientRefusal(error)) this.#fail(call, error);
      this.#retry(error);
    }
  }

  /**
   * Whether the server offers this client no socket. The calls then go by HTTP, where a refusal
   * comes with its reason.
   *
   * @param {any} error
   */
  #isMissing({ code, status }) {
    if (code === Code.Unauthenticated || status === 429 || status >= 500) return false;
    if (status === undefined) return code !== Code.Unavailable;
    // A Worker's own CORS headers may hide the offer, so an earlier greeting counts as one too.
    const isOffered = this.#gateway.offersSocket || this.#session !== undefined;
    // Allow several attempts: the server may have been down for the socket, and back for the HTTP
    // request that followed it.
    return !isOffered || ++this.#blocked >= BLOCKED_ATTEMPTS;
  }

  /** @param {Error} error */
  #retry(error) {
    this.#cause = ` (${error.message})`;
    this.#disconnect(error);
    this.#pause = this.#retries.after(error, undefined, () => {
      this.#pause = undefined;
      this.#flushSoon();
    });
  }

  /**
   * Switches to HTTP. Calls that cannot have been applied fail as unsent, so that their session
   * repeats them in order.
   */
  #fallBack() {
    [this.#isOn, this.#fellBackAt] = [false, REAL_TIME.now()];
    const error = routine(unavailable('the server has no socket for this client', true));
    for (const call of this.#calls.values()) {
      if (mayBeApplied(call)) this.#fail(call, error);
      else this.#settle(call.id, Promise.reject(error));
    }
    this.#disconnect(error);
  }

  /**
   * Closes the socket, and queues the pending calls for the next one. Streams are reported as lost,
   * so that their owners reopen them.
   *
   * @param {Error} error
   */
  #disconnect(error) {
    const [socket, streams] = [this.#socket, [...this.#streams.values()]];
    this.#socket = this.#greeting = undefined;
    this.#silence.checks = 0;
    this.#streams.clear();
    this.#inFlight.clear();
    this.#canceled = [];
    this.#unsent.clear();
    this.#urgent.clear();
    for (const { id, path } of this.#calls.values()) this.#queue(id, path);
    socket?.end();
    for (const { lost } of streams) lost(error);
  }

  /**
   * Checks for timeouts, silence and idleness. It runs periodically while calls are pending, and
   * once after the last request.
   */
  #check() {
    this.#timer = undefined;
    this.#expire();
    if (this.#calls.size > 0) {
      if (this.#socket && ++this.#silence.checks > this.#silence.limit) {
        this.#silence.limit = Math.min(2 * this.#silence.limit, DEADLINE_MS / CHECK_MS);
        this.#onSocketLost(unavailable('the connection has gone silent'));
      }
      this.#flushSoon();
    } else if (this.#streams.size === 0 && !globalThis.document) {
      // Close the idle socket, because it would keep the process alive.
      this.#disconnect(unavailable('the socket is idle'));
    }
  }

  #expire() {
    for (const call of this.#calls.values()) {
      if (call.timeoutMs === Infinity || this.#leftMs(call) > 0) continue;
      this.#fail(
        call,
        unavailable(`the store has not answered within ${call.timeoutMs / 1000} s${this.#cause}`),
      );
    }
  }

  /** @param {Call} call @param {Error} error */
  #fail(call, error) {
    const unsent = IDEMPOTENT.test(call.path) ? error : withOutcome(error, true);
    const failure = mayBeApplied(call) ? unknownOutcome(error.message) : unsent;
    this.#settle(call.id, Promise.reject(failure));
  }

  /**
   * @param {number} id
   * @param {unknown} outcome an answer, or a promise
   */
  #settle(id, outcome) {
    const call = this.#calls.get(id);
    if (!call) return;
    this.#calls.delete(id);
    this.#dequeue(id);
    this.#inFlight.delete(call);
    call.resolve(outcome);
    this.#flushSoon();
  }
}

/** @param {Call} call */
const mayBeApplied = ({ until, path }) => until !== undefined && !IDEMPOTENT.test(path);

/**
 * Encodes a request as a JSON string. Throws if it is too large, because the store would close the
 * socket for such a message.
 *
 * @param {object} request
 */
function quoted(request) {
  const body = JSON.stringify(JSON.stringify(request));
  if (body.length + ENVELOPE_BYTES <= REQUEST_BYTES) return body;
  throw new EtcdError(
    Code.ResourceExhausted,
    `a request of more than ${REQUEST_BYTES} bytes of JSON`,
  );
}
