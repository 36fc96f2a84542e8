// A store's hibernatable WebSockets, in the protocol of etcd's gateway: one path for each socket,
// and a request or an answer in each message. The path of multiplexer.js carries all of a client's
// requests.
//
// The object loses its memory when it hibernates, so each socket's attachment records what the
// socket is waiting for. On waking, these requests are repeated before anything can change the
// store.
//
// Only recent versions of the runtime report how much is buffered in a hibernatable socket. So for
// flow control the object periodically sends a marker, which the reader sends back. Markers are
// random, so that a reader cannot acknowledge data that it has not read.

/* global WebSocketPair, WebSocketRequestResponsePair */

import { CHANNEL } from '../../client/protocol.js';
import { Code, EtcdError } from '../../client/error.js';
import { RECEIVING, isPiece, piecesOf } from '../../client/pieces.js';
import { PRESENT } from '../../client/presence.js';
import { ALIVE, HEARTBEAT, PING } from '../../client/pulse.js';
import { REAL_TIME } from '../../client/time.js';
import { line, values } from '../../http/json.js';
import { REQUEST_BYTES } from '../../http/routes.js';
import {
  KEEP_ALIVE,
  MARKER,
  OBSERVE,
  WATCH,
  checkExpiry,
  mayStartLease,
  noChannel,
  refusal,
  tooLarge,
  waits,
} from './calls.js';
import { Feeds } from './feeds.js';
import { Flushes } from './flushes.js';
import { Multiplexer } from './multiplexer.js';
import { Observer } from './observer.js';
import { Presence } from './presence.js';
import { uploads } from './uploads.js';
import { Waiter } from './waiter.js';
import { Watches } from './watches.js';

/** @import { Answer, Caller } from './calls.js' */
/** @import { Resident } from './memory.js' */
/** @import { Running } from './running.js' */

/**
 * @typedef {object} Attachment
 * @property {Caller} caller
 * @property {string} path
 * @property {number} unread the characters that are sent, and not known to be read
 * @property {{ text: string, unread: number, sentAt: number }} [marker] the marker that has not
 *   been acknowledged yet
 * @property {number[]} [progress] the times of the first and the last message that have come
 *   without a gap
 * @property {any} [state] belongs to the socket's task
 * @typedef {object} Task what a socket waits for
 * @property {(request: string) => unknown} say
 * @property {() => void} resume
 * @property {(isHeld: boolean) => void} hold
 * @property {() => unknown} end
 * @property {() => void} [onPing]
 */

/** A socket with more unread data than this is paused, until at most half of this is left. */
const WAITING_BYTES = 1024 * 1024;
/** The unread characters after which a marker is sent. */
const MARKER_BYTES = 32 * 1024;
/**
 * The limit for the unread data of all sockets together. Above it, a socket that would add more is
 * closed, and its client has to resume.
 */
const ALL_WAITING_BYTES = 16 * 1024 * 1024;
/** The most sockets of a store, and the limit for the total size of their watch requests. */
const [SOCKETS_MAX, ALL_WATCHES_BYTES] = [5000, 2 * 1024 * 1024];
/**
 * A socket that has not acknowledged its marker for this long is closed when its memory is needed.
 */
const STALLED_MS = 30_000;
/**
 * The throughput of a slow connection. A client that reports that it is still receiving gets extra
 * time for its unread data at this rate.
 */
const SLOW_BYTES_PER_MS = 8;
/** The longest pause within a transfer that makes progress. */
const PROGRESS_GAP_MS = 10_000;
const TOO_SLOW = { code: Code.Unavailable, text: 'kvorum: the client reads too slowly' };
/** The most queued requests of one socket, and the limit for their total size. */
const [QUEUED_REQUESTS, QUEUED_BYTES] = [1000, 2 * REQUEST_BYTES];
/**
 * The delay between a change and the progress requests for it, and the least interval between two
 * rounds of such requests.
 */
const [PROGRESS_AFTER_MS, PROGRESS_EVERY_MS] = [10, 1000];
/** The number of sockets that get a progress request in one step. */
const PROGRESS_STEP = 100;
/** The platform's limit for an attachment. */
const ATTACHMENT_BYTES = 16 * 1024;

/**
 * The sockets that the store has closed. Messages from them may still be queued for memory, and
 * must be ignored.
 *
 * @type {WeakSet<WebSocket>}
 */
const closedByStore = new WeakSet();

/** @param {ObjectState} ctx @param {Caller} caller @param {string} path */
export function acceptSocket(ctx, caller, path) {
  // Check the option here too, because a Worker of an earlier release forwards any path.
  if (path === CHANNEL && !caller.hasChannel) throw noChannel();
  const sockets = ctx.getWebSockets();
  if (sockets.length >= SOCKETS_MAX && sockets.filter(keepUnlessExpired).length >= SOCKETS_MAX) {
    throw new EtcdError(
      Code.ResourceExhausted,
      `kvorum: a store has at most ${SOCKETS_MAX} open watch streams, waiters and presences`,
    );
  }
  const { 0: theirs, 1: ours } = new WebSocketPair();
  attach(ours, { caller, path, unread: 0 });
  ctx.acceptWebSocket(ours);
  // An object has only one auto-response. If a subclass has set its own, offer no heartbeats,
  // because each ping would wake the object.
  const answersPings = (ctx.getWebSocketAutoResponse()?.request ?? PING) === PING;
  if (!answersPings) return new Response(null, { status: 101, webSocket: theirs });
  ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair(PING, ALIVE));
  // Announce heartbeats by a message too, because a page cannot read the response's headers.
  ours.send(ALIVE);
  return new Response(null, { status: 101, webSocket: theirs, headers: { [HEARTBEAT]: 'ping' } });
}

/** @param {WebSocket} socket @param {Attachment} attachment */
function attach(socket, attachment) {
  try {
    socket.serializeAttachment(attachment);
  } catch {
    throw new EtcdError(
      Code.InvalidArgument,
      `kvorum: a stream's requests and its header Authorization or Grpc-Metadata-Token have more than ${ATTACHMENT_BYTES} bytes together: send a shorter header`,
    );
  }
}

/**
 * Closes a socket whose token has expired, unless it is queued for a lock or an election. Returns
 * whether the socket is still open.
 *
 * @param {WebSocket} socket
 */
function keepUnlessExpired(socket) {
  try {
    if (!isWaiting(socket)) checkExpiry(socket.deserializeAttachment().caller);
  } catch (error) {
    closeSocket(socket, refusal(error));
  }
  return socket.readyState === WebSocket.OPEN;
}

/**
 * @param {WebSocket} socket
 * @param {Answer} [error] its last message
 */
export function closeSocket(socket, error) {
  closedByStore.add(socket);
  try {
    if (error) {
      socket.serializeAttachment({ ...socket.deserializeAttachment(), state: undefined });
      socket.send(line(error).trimEnd());
    }
    socket.close(1000);
  } catch {
    // The socket is closed already.
  }
}

/**
 * Whether a socket is queued for a lock or an election.
 *
 * @param {WebSocket} socket
 */
export function isWaiting(socket) {
  const { path, state } = socket.deserializeAttachment();
  return waits(path) && Boolean(state);
}

/**
 * Whether a socket is that of `ownStore`.
 *
 * @param {WebSocket} socket
 */
export const isOwnSocket = (socket) => Boolean(socket.deserializeAttachment().caller.isOwn);

/** @param {Task | undefined} task */
const hasWatches = (task) => task instanceof Watches || task instanceof Multiplexer;

export class Sockets {
  /**
   * The socket of each session of multiplexer.js.
   *
   * @type {Map<string | undefined, Connection>}
   */
  sessions = new Map();
  #running;
  /** @type {Map<WebSocket, Connection>} */
  #connections = new Map();
  /** @type {any} */
  #timer;
  #lastRound = 0;
  /**
   * The sockets whose turn in this round of progress requests is still to come.
   *
   * @type {Connection[]}
   */
  #round = [];
  /** The steps of a round that are scheduled or at work. */
  #steps = 0;
  /**
   * An upper bound for the unread bytes of all sockets, and the time at which they were last
   * counted exactly.
   */
  #waiting = { bytes: 0, countedAt: 0 };

  /** @param {Running} running @param {Resident} resident */
  constructor(running, resident) {
    this.#running = running;
    this.flushes = new Flushes(running.loop, resident);
    this.feeds = new Feeds(running);
  }

  /**
   * Whether a round of progress requests is pending, so that the attachments do not have the latest
   * revision yet.
   */
  get isBusy() {
    return this.#steps > 0;
  }

  resume() {
    for (const socket of this.#running.ctx.getWebSockets()) {
      if (socket.readyState === WebSocket.OPEN) this.#connection(socket).resume();
    }
  }

  /**
   * Handles a message that has arrived on an open socket. Its client may have left since.
   *
   * @param {WebSocket} socket
   * @param {string | ArrayBuffer} message
   */
  async onMessage(socket, message) {
    if (closedByStore.has(socket)) return;
    const isResumed = this.#connections.has(socket);
    const connection = this.#connection(socket);
    if (!isResumed) connection.resume();
    await connection.onMessage(message);
  }

  /**
   * Resolves when a socket's requests are served, if any still wait.
   *
   * @param {WebSocket} socket
   */
  served(socket) {
    return this.#connections.get(socket)?.served;
  }

  /** @param {WebSocket} socket */
  async end(socket) {
    await this.#connection(socket).close();
  }

  /**
   * Schedules progress requests after a change, so that watches without events advance to the new
   * revision. Otherwise they could later resume at a revision that has been compacted.
   */
  onChange() {
    if (this.#timer || this.#connections.size === 0 || !this.#running.host.runs) return;
    const rest = this.#round.length > 0 ? 0 : this.#lastRound + PROGRESS_EVERY_MS - Date.now();
    const step = async () => {
      this.#timer = undefined;
      await this.#requestProgress().catch(() => {});
      this.#steps -= 1;
    };
    this.#steps += 1;
    this.#timer = REAL_TIME.setTimeout(
      step,
      Math.min(Math.max(PROGRESS_AFTER_MS, rest), PROGRESS_EVERY_MS),
    );
  }

  /** Throws if the store has no room for another watch. */
  checkWatchCapacity() {
    let bytes = 0;
    for (const { task } of this.#connections.values()) bytes += hasWatches(task) ? task.bytes : 0;
    if (bytes > ALL_WATCHES_BYTES) {
      throw new EtcdError(
        Code.ResourceExhausted,
        `kvorum: the requests of a store's watches have more than ${ALL_WATCHES_BYTES} bytes`,
      );
    }
  }

  /**
   * Accounts for a message that is about to be buffered in a socket. Throws if all sockets together
   * have too much unread data.
   *
   * @param {number} bytes
   */
  reserve(bytes) {
    const waiting = this.#waiting;
    if (waiting.bytes > ALL_WAITING_BYTES && waiting.countedAt !== Date.now()) {
      for (const connection of this.#connections.values()) connection.closeIfStalled();
      waiting.bytes = [...this.#connections.values()].reduce(
        (sum, connection) => sum + connection.waiting,
        0,
      );
      waiting.countedAt = Date.now();
    }
    if (waiting.bytes > ALL_WAITING_BYTES)
      throw new EtcdError(Code.Unavailable, 'kvorum: too many events wait for slow clients');
    waiting.bytes += bytes;
  }

  stop() {
    REAL_TIME.clearTimeout(this.#timer);
    this.abandon();
  }

  /** Forgets the connections. It touches no socket and no timer, so another object may call it. */
  abandon() {
    this.#round = [];
    for (const connection of this.#connections.values()) connection.forget();
  }

  /** Takes one step of a round. Calls are answered between the steps. */
  async #requestProgress() {
    if (this.#connections.size === 0) return;
    const revision = await this.#running.revision();
    if (this.#round.length === 0) this.#round = this.#lagging(revision);
    if (this.#round.length === 0) return;
    this.#lastRound = Date.now();
    for (const connection of this.#round.splice(0, PROGRESS_STEP))
      connection.laggingWatches(revision)?.requestProgress(revision);
    // Check whether another round is needed. The store may have changed meanwhile, and the member
    // reports no progress for watches that are still catching up.
    const latest = await this.#running.revision();
    if (this.#round.length > 0 || this.#lagging(latest).length > 0) this.onChange();
  }

  /** @param {number} revision */
  #lagging(revision) {
    return [...this.#connections.values()].filter((one) => one.laggingWatches(revision));
  }

  /** @param {WebSocket} socket */
  #connection(socket) {
    const connection =
      this.#connections.get(socket) ??
      new Connection(this.#running, socket, () => this.#connections.delete(socket));
    this.#connections.set(socket, connection);
    return connection;
  }
}

/** One socket while the object is awake. */
export class Connection {
  /**
   * The handler of the socket's stream. Undefined if its path is that of plain calls.
   *
   * @type {Task | undefined}
   */
  task;
  isHeld = false;
  isClosed = false;
  /**
   * Whether the client supports messages in pieces. Such a client does not time out while its
   * socket makes progress.
   */
  takesPieces = false;
  #socket;
  #onClose;
  /** @type {Attachment} */
  #attachment;
  /**
   * Settles when the last queued request has been served. Each request waits for the one before it.
   *
   * @type {Promise<unknown>}
   */
  #last = Promise.resolve();
  #queued = { requests: 0, bytes: 0 };

  /** @param {Running} running @param {WebSocket} socket @param {() => void} onClose */
  constructor(running, socket, onClose) {
    this.running = running;
    this.#socket = socket;
    this.#onClose = onClose;
    this.#attachment = socket.deserializeAttachment();
    const { caller, path, state } = this.#attachment;
    this.caller = caller;
    this.path = path;
    if (path === WATCH) this.task = new Watches(this, state);
    else if (path === CHANNEL) this.task = new Multiplexer(this, state);
    else if (path === OBSERVE) this.task = new Observer(this, state);
    else if (waits(path)) this.task = new Waiter(this, state);
    else if (path === PRESENT) this.task = new Presence(this, state);
  }

  get isOpen() {
    return !this.isClosed && this.#socket.readyState === WebSocket.OPEN;
  }

  /**
   * Settles when the queued requests have been served. Undefined if there are none, or if they wait
   * for a lock or an election, which is of no use to a client that has left.
   */
  get served() {
    return this.#queued.requests > 0 && !waits(this.path) ? this.#last : undefined;
  }

  /** When the socket's current run of progress began. Infinity if it is making none. */
  get progressSince() {
    const [from, to] = this.#attachment.progress ?? [0, 0];
    return this.takesPieces && Date.now() - to <= PROGRESS_GAP_MS ? from : Infinity;
  }

  /**
   * The number of characters that the client may not have read. Amounts too small for a marker
   * count as 0.
   */
  get waiting() {
    return this.#attachment.marker ? this.#attachment.unread : 0;
  }

  /**
   * The socket's watches, if a progress request could advance them.
   *
   * @param {number} revision
   */
  laggingWatches(revision) {
    const { task, isHeld, isClosed } = this;
    return !isHeld && !isClosed && hasWatches(task) && task.lags(revision) ? task : undefined;
  }

  resume() {
    if (!this.#attachment.state) return;
    this.task?.resume();
    this.#holdIfFull();
  }

  /** @param {string | ArrayBuffer} message */
  async onMessage(message) {
    const bytes = typeof message === 'string' ? message.length : message.byteLength;
    if (bytes > REQUEST_BYTES) return this.close(refusal(tooLarge()));
    const text = typeof message === 'string' ? message : new TextDecoder().decode(message);
    // A ping gets here if a subclass has replaced the auto-response since the socket was accepted.
    if (text === PING) {
      this.task?.onPing?.();
      return this.isOpen ? this.#socket.send(ALIVE) : undefined;
    }
    if (text.startsWith(MARKER)) return this.#acknowledge(text);
    if (!this.takesPieces) return this.#enqueue(text, bytes);
    this.#attachment.progress = [Math.min(this.progressSince, Date.now()), Date.now()];
    if (!isPiece(text)) return this.#enqueue(text, bytes);
    this.save(this.#attachment.state);
    // Ignore the pieces of a read-only caller, which has no need for large requests.
    if (text === RECEIVING || this.caller.access === 'read') return undefined;
    try {
      const whole = uploads.add(this.#attachment.state?.session, text);
      return whole ? this.#enqueue(whole, whole.length) : this.sendResult('[]');
    } catch (error) {
      return this.close(refusal(error));
    }
  }

  /** @param {string} text @param {number} bytes */
  async #enqueue(text, bytes) {
    uploads.onWholeMessage(this.#attachment.state?.session);
    const queued = this.#queued;
    if (queued.requests >= QUEUED_REQUESTS || queued.bytes + bytes > QUEUED_BYTES) {
      return this.close({ code: Code.ResourceExhausted, text: 'etcdserver: too many requests' });
    }
    queued.requests += 1;
    queued.bytes += bytes;
    // Start waiting for the clock on arrival, so that queued requests share one wait.
    const onTime = mayStartLease(this.path, text) && this.running.loop.catchUp();
    this.#last = this.#last
      .then(() => onTime || undefined)
      .then(() => this.#serve(text))
      .catch((error) => this.close(refusal(error)));
    await this.#last;
    queued.requests -= 1;
    queued.bytes -= bytes;
    return undefined;
  }

  /**
   * Saves a task's state in the attachment, where it survives hibernation. Closes the socket if the
   * state is too large.
   *
   * @param {unknown} state
   */
  save(state) {
    this.#attachment.state = state;
    try {
      if (!this.isClosed) attach(this.#socket, this.#attachment);
    } catch (error) {
      this.close(refusal(error));
    }
  }

  /**
   * Sends an answer of a stream.
   *
   * @param {string} text
   */
  sendResult(text) {
    this.send(line({ code: 0, text }).trimEnd());
  }

  /**
   * Sends a message, or closes the socket if its token has ended. Returns whether it has sent it.
   *
   * @param {string} text
   */
  send(text) {
    if (this.isClosed) return false;
    try {
      checkExpiry(this.caller);
      // The last requests of a client that has left are still served, without answers.
      if (!this.isOpen && this.served) return false;
      if (this.#socket.readyState !== WebSocket.OPEN)
        throw new EtcdError(Code.Canceled, 'context canceled');
      // Close the socket of a slow client that makes plain calls, because only streams can be
      // paused.
      if (!this.task && this.waiting > WAITING_BYTES)
        throw new EtcdError(TOO_SLOW.code, TOO_SLOW.text);
      if (this.waiting + text.length > MARKER_BYTES) this.running.sockets.reserve(text.length);
      for (const piece of this.takesPieces ? piecesOf(text) : [text]) this.#socket.send(piece);
      this.#attachment.unread += text.length;
      // Skip the save for small messages of a multiplexer, which saves its attachment with each
      // progress report anyway.
      if (this.#mark() || this.path !== CHANNEL || text.length > MARKER_BYTES)
        this.save(this.#attachment.state);
    } catch (error) {
      this.close(refusal(error));
      return false;
    }
    this.#holdIfFull();
    return true;
  }

  /** @param {Answer} [error] */
  async close(error) {
    if (this.isClosed) return;
    this.forget();
    closeSocket(this.#socket, error);
    await this.task?.end();
  }

  closeIfStalled() {
    const { sentAt = Infinity, unread = 0 } = this.#attachment.marker ?? {};
    const lineMs = this.progressSince < Infinity ? unread / SLOW_BYTES_PER_MS : 0;
    if (Date.now() - sentAt > STALLED_MS + lineMs) this.close(TOO_SLOW);
  }

  /** Ends all work for the socket, and leaves the socket as it is. */
  forget() {
    this.isClosed = true;
    this.#onClose();
  }

  /** @param {string} text */
  async #serve(text) {
    const { running, caller, path, task } = this;
    if (task instanceof Multiplexer) return void (await task.say(text));
    for (const request of values(text)) {
      if (this.isClosed) return;
      if (task) {
        const confined = await running.admit(caller, path, request);
        if (!this.isClosed) await task.say(confined);
        continue;
      }
      const answer = await running.call(caller, path, request);
      if (answer.code !== 0) throw new EtcdError(answer.code, answer.text);
      if (path === KEEP_ALIVE) this.sendResult(answer.text);
      else if (this.send(answer.text)) await this.close();
    }
  }

  /** Sends a marker if one is due, and returns whether it was. */
  #mark() {
    const attachment = this.#attachment;
    if (attachment.marker || attachment.unread <= MARKER_BYTES) return false;
    attachment.marker = {
      text: `${MARKER}"${crypto.randomUUID()}"}`,
      unread: attachment.unread,
      sentAt: Date.now(),
    };
    this.#socket.send(attachment.marker.text);
    return true;
  }

  #holdIfFull() {
    if (this.isHeld || this.waiting <= WAITING_BYTES) return;
    this.isHeld = true;
    this.save(this.#attachment.state);
    this.task?.hold(true);
  }

  /** @param {string} text */
  #acknowledge(text) {
    const attachment = this.#attachment;
    if (text !== attachment.marker?.text) return;
    attachment.unread -= attachment.marker.unread;
    attachment.marker = undefined;
    this.#mark();
    this.save(attachment.state);
    if (!this.isHeld || this.waiting > WAITING_BYTES / 2) return;
    this.isHeld = false;
    this.task?.hold(false);
    this.running.sockets.onChange();
  }
}
