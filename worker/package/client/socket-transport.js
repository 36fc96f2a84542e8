// The transport that carries all of a client's calls, watches and presences to a store on one
// WebSocket. It wraps the HTTP transport, which opens the socket and is the fallback if no socket
// is available. protocol.js describes the messages.
//
// This file routes requests and answers, and decides what follows the loss of a socket. Its parts:
//
//   socket-fallback.js     whether the socket or HTTP is used
//   socket-calls.js        the unanswered calls, their deadlines and their receipts
//   socket-window.js       which requests may be sent now
//   socket-connection.js   the current socket and its messages

import { REQUEST_BYTES } from '../http/routes.js';
import { isKind } from './error-kinds.js';
import { Code, EtcdError } from './error.js';
import { instant } from './instant.js';
import { isTransientRefusal, withOutcome } from './outcome.js';
import { PRESENT } from './presence.js';
import { CARRIED, DEADLINE_MS, IDEMPOTENT } from './protocol.js';
import { Retries, isRoutine, routine } from './retries.js';
import { PendingCalls, mayBeApplied, unavailable } from './socket-calls.js';
import { BUSY_MS, CHECK_MS, Connection } from './socket-connection.js';
import { Fallback } from './socket-fallback.js';
import { KEEP_ALIVE, SendWindow, WATCH } from './socket-window.js';
import { REAL_TIME } from './time.js';

/** @import { Greeting, Ready } from './socket-connection.js' */
/** @import { Queued } from './socket-window.js' */
/** @import { Capabilities, StreamListener, Transport } from './transport.js' */

/** The bytes that a request adds to a message in addition to its body. */
const ENVELOPE_BYTES = 256;
/**
 * The error codes after which pending calls wait for a new socket instead of failing. `OutOfRange`
 * means that the store was restored.
 *
 * @type {unknown[]}
 */
const TEMPORARY = [Code.Unavailable, Code.Canceled, Code.ResourceExhausted, Code.OutOfRange];

/** @implements {Transport} */
export class SocketTransport {
  #http;
  #isInteractive;
  #onOtherUser;
  #fallback;
  #connection;
  /** @type {SendWindow} */
  #window;
  #calls = new PendingCalls((call) => {
    this.#window.delete(call);
    this.#flushSoon();
  });
  /** @type {Map<number, StreamListener & Queued & { isCreated?: boolean }>} */
  #streams = new Map();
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
  #isFlushDue = false;
  #retries = new Retries(REAL_TIME, { onError() {} });
  /**
   * The back-off before the next socket, while it lasts.
   *
   * @type {{ cancel(): void } | undefined}
   */
  #pause;
  /** @type {any} */
  #timer;

  /**
   * @param {Transport} http
   * @param {{ offersSocket?: boolean }} gateway knows whether the last HTTP response offered a
   *   socket
   * @param {object} settings
   * @param {boolean} settings.isOn whether to try the socket before a response has offered it
   * @param {boolean} settings.isInteractive
   * @param {(token: undefined) => void} settings.onOtherUser closes this transport
   */
  constructor(http, gateway, { isOn, isInteractive, onOtherUser }) {
    this.#isInteractive = isInteractive;
    this.#onOtherUser = onOtherUser;
    this.#http = http;
    this.#fallback = new Fallback(gateway, isOn);
    this.#connection = new Connection(http, this.#calls);
    this.#window = new SendWindow(this.#calls, isInteractive);
  }

  get url() {
    return this.#http.url;
  }

  /** @returns {Capabilities} */
  get capabilities() {
    return {
      isStore: this.#session !== undefined || this.#http.capabilities.isStore,
      order: this.#fallback.isAvailable ? 'serial' : undefined,
    };
  }

  /** @type {Transport['call']} */
  async call(path, request, signal, _, write) {
    const isOn = this.#fallback.select();
    // While the socket is busy with a large transfer, a lease renewal goes by HTTP. The lease could
    // expire if its renewal waited behind the transfer.
    if (!isOn || !CARRIED.test(path) || (path === KEEP_ALIVE && this.#isBusy))
      return this.#http.call(path, request, signal);
    const id = ++this.#lastId;
    const body = quoted(request);
    const persists = this.#isInteractive && Boolean(write);
    const timeoutMs = persists ? Infinity : DEADLINE_MS;
    const abort = () => {
      if (path === KEEP_ALIVE) this.#connection.recordBusy();
      if (this.#calls.get(id)) this.#calls.settle(id, Promise.reject(signal?.reason));
    };
    signal?.addEventListener('abort', abort);
    if (write) write.withdraw = () => this.#calls.withdraw(id);
    return new Promise((resolve) => {
      const call = { id, path, body, from: instant(), timeoutMs, persists, resolve };
      this.#calls.add(call);
      this.#queue(call);
    }).finally(() => signal?.removeEventListener('abort', abort));
  }

  /** @type {Transport['stream']} */
  stream(path, request, listener) {
    const body = JSON.stringify(request);
    const isOn = this.#fallback.select();
    if (!isOn || (path !== WATCH && path !== PRESENT) || body.length > REQUEST_BYTES / 2)
      return this.#http.stream(path, request, listener);
    const id = ++this.#lastId;
    const stream = { ...listener, id, path, body: JSON.stringify(body) };
    this.#streams.set(id, stream);
    this.#queue(stream);
    return {
      end: () => {
        if (this.#streams.delete(id)) this.#window.cancel(stream);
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
    this.#fallback.close();
    this.#pause?.cancel();
    REAL_TIME.clearTimeout(this.#timer);
    for (const call of this.#calls.values())
      this.#calls.settle(call.id, Promise.reject(withOutcome(closed, !mayBeApplied(call))));
    this.#disconnect(closed);
    return this.#http.close();
  }

  get #isBusy() {
    return this.#connection.isBusy || this.#window.oldestMs > BUSY_MS;
  }

  /** @param {Queued} request */
  #queue(request) {
    this.#window.add(request);
    this.#flushSoon();
  }

  #flushSoon() {
    if (this.#isFlushDue) return;
    this.#isFlushDue = true;
    Promise.resolve().then(() => {
      this.#isFlushDue = false;
      if (this.#fallback.isOn) this.#flush();
    });
  }

  #flush() {
    const connection = this.#connection;
    this.#timer ??= REAL_TIME.setTimeout(() => this.#check(), CHECK_MS);
    if (this.#window.hasUnsent && connection.isOutdated) {
      // Keep the socket while an answer is arriving in pieces: a large one may take longer than a
      // socket's lifetime, and would then never arrive.
      if (connection.greeting?.assembly.text) return;
      this.#disconnect(routine(unavailable('the socket has reached its age')));
    }
    if (connection.isClosed && !this.#pause && this.#window.hasUnsent) this.#connect();
    if (connection.greeting) connection.send([...this.#window.take(connection.greeting)]);
  }

  #connect() {
    this.#connection.open({
      onGreeting: (greeting) => this.#onGreeting(greeting),
      // A flush may have waited for this message to be complete.
      onLastPiece: () => this.#flushSoon(),
      onAnswers: (answers, greeting) => this.#onAnswers(answers, greeting),
      lost: (error) => this.#onSocketLost(error),
    });
  }

  /** @param {any[]} answers @param {Ready} greeting */
  #onAnswers(answers, greeting) {
    for (const { id, answer, error, now, progress, clusterId, rewatch, session } of answers) {
      const failure = error && new EtcdError(error.code, error.message);
      const stream = this.#streams.get(id);
      if (session) this.#session = session;
      if (now) greeting.lead = Math.max(greeting.lead, now - REAL_TIME.now());
      if (this.#calls.get(id)) {
        this.#connection.recordAnswer();
        this.#calls.recordProgress();
        this.#calls.settle(id, failure ? Promise.reject(failure) : answer);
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
  }

  /** @param {Greeting} greeting */
  #onGreeting(greeting) {
    const { session, user, receiptMs } = greeting;
    if (!receiptMs) {
      const text = 'kvorum: this store runs a release before 0.6.0: redeploy its Worker';
      const error = new EtcdError(Code.FailedPrecondition, text);
      for (const call of this.#calls.values()) this.#calls.fail(call, error);
      return this.#retry(error);
    }
    if (user !== (this.#user ?? user)) return this.#onOtherUser(undefined);
    this.#user = user;
    this.#calls.onGreeting(greeting, session === this.#session);
    this.#session = session;
    this.#connection.accept(greeting);
    this.#fallback.onGreeting();
    this.#retries.succeeded();
    this.#flushSoon();
  }

  /** @param {any} error has `status` if the socket did not open, but the server answered by HTTP */
  #onSocketLost(error) {
    const { code, status } = error;
    const wasReady = Boolean(this.#connection.greeting);
    const mayBeMissing = !wasReady && !isKind(error, 'Overloaded');
    if (wasReady && isKind(error, 'TokenExpired')) {
      this.#retry(routine(unavailable('the socket has reached its age')));
    } else if (mayBeMissing && this.#fallback.onFailure(error, this.#session !== undefined)) {
      this.#onFallback();
    } else if (TEMPORARY.includes(code)) {
      // If no socket could be opened, fail the reads. Their callers retry them, with a shorter
      // timeout.
      for (const call of this.#calls.values()) {
        const isRefused =
          (status === 429 || isKind(error, 'Overloaded')) &&
          call.until === undefined &&
          !call.persists;
        if (!wasReady && !isRoutine(error) && (IDEMPOTENT.test(call.path) || isRefused))
          this.#calls.fail(call, error);
        else call.paced = true;
      }
      this.#retry(error);
    } else {
      for (const call of this.#calls.values())
        if (!call.persists || !isTransientRefusal(error)) this.#calls.fail(call, error);
      this.#retry(error);
    }
  }

  /** @param {Error} error */
  #retry(error) {
    this.#calls.cause = ` (${error.message})`;
    this.#disconnect(error);
    this.#pause = this.#retries.after(error, undefined, () => {
      this.#pause = undefined;
      this.#flushSoon();
    });
  }

  /**
   * Ends all calls after the switch to HTTP. Those that cannot have been applied fail as unsent, so
   * that their session repeats them in order.
   */
  #onFallback() {
    const error = routine(unavailable('the server has no socket for this client', true));
    for (const call of this.#calls.values()) {
      if (mayBeApplied(call)) this.#calls.fail(call, error);
      else this.#calls.settle(call.id, Promise.reject(error));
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
    const streams = [...this.#streams.values()];
    this.#streams.clear();
    this.#window.clear();
    for (const call of this.#calls.values()) this.#queue(call);
    this.#connection.close();
    for (const { lost } of streams) lost(error);
  }

  /**
   * Checks for timeouts, silence and idleness. It runs periodically while calls are pending, and
   * once after the last request.
   */
  #check() {
    this.#timer = undefined;
    this.#calls.expire();
    if (this.#calls.size > 0) {
      if (this.#connection.checkSilence())
        this.#onSocketLost(unavailable('the connection has gone silent'));
      this.#flushSoon();
    } else if (this.#streams.size === 0 && !globalThis.document) {
      // Close the idle socket, because it would keep the process alive.
      this.#disconnect(unavailable('the socket is idle'));
    }
  }
}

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
