// A client's current WebSocket to a store. It packs requests into messages, splits and joins large
// messages (pieces.js), and detects a socket that is silent or outdated.
//
//   closed ── open() ──► opening ── accept(greeting) ──► ready
//      ▲                    │                              │
//      └────────────────────┴────────── close() ───────────┘

import { instant, since } from './instant.js';
import { Assembly, RECEIVING, piecesOf } from './pieces.js';
import { CHANNEL, DEADLINE_MS, WINDOW } from './protocol.js';
import { REAL_TIME } from './time.js';

/** @import { Instant } from './instant.js' */
/** @import { PendingCalls } from './socket-calls.js' */
/** @import { Stream, Transport } from './transport.js' */

/**
 * @typedef {{ session: string, now: number, endsAt: number, user: string, pieces: boolean, upload?: { id: number, offset: number }, receiptMs: number, rate?: number }} Greeting
 *   the store's first message; see protocol.js
 * @typedef {Greeting & { at: Instant, lead: number, assembly: Assembly }} Ready
 *   an accepted greeting. `lead` is how far the store's clock is ahead of the client's
 * @typedef {object} Listener
 * @property {(greeting: Greeting) => void} onGreeting
 * @property {() => void} onLastPiece is called before the answers of a message in pieces
 * @property {(answers: any[], greeting: Ready) => void} onAnswers
 * @property {(error: Error) => void} lost
 */

const MESSAGE_BYTES = 64 * 1024;
/** The interval at which `checkSilence` is called while calls are pending. */
export const CHECK_MS = 1000;
/**
 * A socket with pending calls is replaced after this many checks without a message. The limit
 * doubles with each such replacement, in case the connection is only slow.
 */
const SILENT_CHECKS = 5;
/**
 * How long the connection counts as busy after a piece of a large message. It is also the least
 * interval between two `RECEIVING` messages.
 */
export const BUSY_MS = 2000;
/** If the wall clock gains this much on the monotonic clock, the device has slept. */
const SLEPT_MS = 5000;

export class Connection {
  /**
   * Set while the socket is ready.
   *
   * @type {Ready | undefined}
   */
  greeting;
  #http;
  #calls;
  /** The client's name for its session, which all of its sockets send. */
  #id = '';
  /** @type {Stream | undefined} */
  #socket;
  #silence = { checks: 0, limit: SILENT_CHECKS };
  /** When the last piece was sent or received, or a lease renewal was aborted. */
  #busyAt = -Infinity;
  #sentAt = -Infinity;

  /** @param {Transport} http @param {PendingCalls} calls */
  constructor(http, calls) {
    this.#http = http;
    this.#calls = calls;
  }

  get isClosed() {
    return !this.#socket;
  }

  get isBusy() {
    return REAL_TIME.now() - this.#busyAt < BUSY_MS;
  }

  /**
   * Whether the socket must be replaced before it is used: the store would close it at the next
   * message, or the device has slept, so that `lead` is no longer valid.
   */
  get isOutdated() {
    if (!this.greeting) return false;
    const { at, lead, endsAt } = this.greeting;
    const now = REAL_TIME.now();
    return now + lead >= endsAt || since(at) - (now - at.steady) > SLEPT_MS;
  }

  /** @param {Listener} listener gets no events of this socket after `close` */
  open(listener) {
    this.#id ||= crypto.getRandomValues(new Uint32Array(4)).join();
    const socket = this.#http.stream(
      CHANNEL,
      { session: this.#id, pieces: true },
      {
        hear: (message) => socket === this.#socket && this.#onMessage(message, listener),
        lost: (error) => socket === this.#socket && listener.lost(error),
      },
    );
    this.#socket = socket;
  }

  /** @param {Greeting} greeting */
  accept(greeting) {
    const lead = greeting.now - REAL_TIME.now();
    this.greeting = { ...greeting, at: instant(), lead, assembly: new Assembly() };
  }

  close() {
    const socket = this.#socket;
    this.#socket = this.greeting = undefined;
    this.#silence.checks = 0;
    socket?.end();
  }

  /**
   * Sends requests in as few messages as their limits allow.
   *
   * @param {string[]} requests in JSON; is emptied
   */
  send(requests) {
    while (requests.length > 0) {
      let bytes = 0;
      const fitting = requests
        .slice(0, WINDOW)
        .filter(({ length }) => (bytes += length) < MESSAGE_BYTES);
      this.#sendMessage(`[${requests.splice(0, fitting.length || 1)}]`);
    }
  }

  recordBusy() {
    this.#busyAt = REAL_TIME.now();
  }

  /** Records that a call was answered, which shows that the connection is fast enough. */
  recordAnswer() {
    this.#silence.limit = SILENT_CHECKS;
  }

  /** Counts a check without a message. Returns true if the socket must be given up. */
  checkSilence() {
    if (!this.#socket || ++this.#silence.checks <= this.#silence.limit) return false;
    this.#silence.limit = Math.min(2 * this.#silence.limit, DEADLINE_MS / CHECK_MS);
    return true;
  }

  /** @param {string} message */
  #sendMessage(message) {
    this.#sentAt = REAL_TIME.now();
    const greeting = /** @type {Greeting} */ (this.greeting);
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

  /**
   * @param {any} message a string if it is a piece of a large message, and an empty list if it
   *   acknowledges a piece
   * @param {Listener} listener
   * @returns {void}
   */
  #onMessage(message, listener) {
    const { greeting } = this;
    this.#silence.checks = 0;
    if (!greeting) return listener.onGreeting(message);
    const isPiece = typeof message === 'string';
    if (isPiece || message.length === 0) {
      this.#calls.recordProgress();
      this.recordBusy();
    }
    const isAwaited = isPiece || this.#calls.size > 0;
    if (isAwaited && REAL_TIME.now() - this.#sentAt > BUSY_MS) this.#sendMessage(RECEIVING);
    if (!isPiece) return listener.onAnswers(message, greeting);
    const whole = greeting.assembly.add(message);
    if (!whole) return undefined;
    listener.onLastPiece();
    return this.#onMessage(JSON.parse(whole).result, listener);
  }
}
