// Serves a socket that carries all calls, watches and presences of one client, and runs its
// requests in order. client/protocol.js describes the protocol.
//
// To survive hibernation, the socket's attachment holds the presences, and the watches if they fit.
// If they do not, the store asks the client to send its watches again after waking. Their revisions
// are saved only occasionally, which is safe because a client skips events that it already has.

import { isKind } from '../../client/error-kinds.js';
import { CARRIED, DEADLINE_MS, IDEMPOTENT, RECEIPT_MS, WINDOW } from '../../client/protocol.js';
import { Code, EtcdError } from '../../client/error.js';
import { identityOf } from '../../client/identity.js';
import { sleep } from '../../client/pauses.js';
import { PRESENT } from '../../client/presence.js';
import { REAL_TIME } from '../../client/time.js';
import { WATCH, checkExpiry, fieldOf, parseRequest, refusal } from './calls.js';
import { nextOf } from './feeds.js';
import { Presence, needsLease } from './presence.js';
import { hashOf } from './receipts.js';
import { uploads } from './uploads.js';

/** @import { Answer } from './calls.js' */
/** @import { Watcher } from './feeds.js' */
/** @import { Carrier, State as PresenceState } from './presence.js' */
/** @import { Session } from './receipts.js' */
/** @import { Connection } from './sockets.js' */

/**
 * @typedef {{ id: number, path: string, body: string, until: number, acked: number, paced?: boolean, cancel?: number }} Request
 * @typedef {object} State
 * @property {string} session
 * @property {boolean} [pieces]
 * @property {Array<[id: number, create: string, next: number]>} [watches] missing if they do not
 *   fit into the attachment
 * @property {Array<[id: number, PresenceState]>} presences
 */

/**
 * The space in an attachment for the caller, the watches and the presences, and the overhead of
 * each entry.
 */
const [STATE_BYTES, ENTRY_BYTES] = [15 * 1024, 48];
const WATCH_BYTES_MAX = 512 * 1024;
const CREATE = ['key', 'range_end', 'filters', 'prev_kv'];
/**
 * Once the outbox has this many characters, it is sent without waiting for further answers and
 * events.
 */
const MESSAGE_BYTES = 32 * 1024;
/** The polling interval of a request that waits until its client has read earlier messages. */
const DRAIN_POLL_MS = 20;
/**
 * The extra time for a request whose deadline passed while it was arriving over a slow connection.
 */
const GRACE_MS = 5000;
/** After this many requests, the multiplexer yields so that other clients get a turn. */
const TURN_REQUESTS = 50;
const REPLACED = { code: Code.Unavailable, text: 'kvorum: this client has a newer socket' };

const malformed = () =>
  new EtcdError(Code.InvalidArgument, 'kvorum: the socket has got a malformed message');

/** @param {string} text @returns {Request[]} */
function requestsOf(text) {
  const { list } = parseRequest(`{"list":${text}}`);
  const isValid = (/** @type {any} */ one) =>
    Number.isSafeInteger(one?.cancel) ||
    (Number.isSafeInteger(one?.id) &&
      one.id > 0 &&
      typeof one.path === 'string' &&
      typeof one.body === 'string');
  if (!Array.isArray(list) || list.length > WINDOW || !list.every(isValid)) throw malformed();
  return list;
}

export class Multiplexer {
  /** The total size of the requests of this socket's watches. */
  bytes = 0;
  #connection;
  #running;
  #saved;
  /** @type {Session | undefined} */
  #session;
  /** @type {Map<number, Watcher & { isCreated: boolean, answered?: () => void }>} */
  #watchers = new Map();
  /** @type {Map<number, { task: Presence, state?: PresenceState }>} */
  #presences = new Map();
  #outbox = '';
  #served = 0;
  #hasChanged = false;
  /**
   * The revision up to which all watches are complete, as last reported to the client and saved in
   * the attachment.
   */
  #reported = 0;

  /** @param {Connection} connection @param {State} [state] */
  constructor(connection, state) {
    this.#connection = connection;
    this.#running = connection.running;
    this.#saved = state;
    connection.takesPieces = state?.pieces === true;
  }

  /** @param {string} text */
  async say(text) {
    const connection = this.#connection;
    checkExpiry(connection.caller);
    if (!this.#session) return this.#onHello(parseRequest(text));
    for (const request of requestsOf(text)) {
      while (connection.isHeld && connection.isOpen) {
        await sleep(DRAIN_POLL_MS, REAL_TIME);
        connection.closeIfStalled();
      }
      if (++this.#served % TURN_REQUESTS === 0) await this.#running.loop.nextStep();
      if (connection.isClosed) break;
      // Count each request as an event, which resumes paused steps. It may have been queued behind
      // others, and no further message may arrive to resume them.
      this.#running.steps.onEvent();
      await this.#serve(request, this.#session).catch((error) => {
        if (error.code === Code.Unauthenticated) throw error;
        this.#finish(request.id, refusal(error));
      });
    }
    return undefined;
  }

  resume() {
    const { session, watches, presences } = /** @type {State} */ (this.#saved);
    this.#saved = undefined;
    // The session's name may have changed: a store that hibernated before its first write was never
    // saved, and has begun a new history.
    const name = this.#running.receipts.inThisHistory(session);
    this.#begin(name);
    if (name !== session) this.#change(JSON.stringify({ session: name }));
    for (const [id, state] of presences) this.#addPresence(id, state).resume();
    for (const [id, create, next] of watches ?? []) this.#addWatcher(id, create, next);
    if (watches?.length) this.#reported = this.#complete;
    if (!watches) this.#change('{"rewatch":true}');
  }

  /**
   * Applies back-pressure. The watchers of a slow client leave their feeds, and later catch up from
   * the history.
   *
   * @param {boolean} isHeld
   */
  hold(isHeld) {
    const { feeds } = this.#running.sockets;
    for (const watcher of this.#watchers.values()) {
      if (isHeld && watcher.isCreated) feeds.remove(watcher);
      else if (!watcher.feed) feeds.add(watcher, this.#connection.caller.user, false);
    }
  }

  end() {
    const { sessions } = this.#running.sockets;
    if (sessions.get(this.#session?.name) === this.#connection)
      sessions.delete(this.#session?.name);
    for (const id of [...this.#watchers.keys(), ...this.#presences.keys()]) this.#cancel(id);
    // If the socket closed during hibernation, its presences are only in the saved state.
    for (const [, { key }] of this.#saved?.presences ?? [])
      this.#running.presences.registry.onSocketClose(key);
  }

  onPing() {
    for (const { task } of this.#presences.values()) task.onPing();
  }

  /** @param {number} revision */
  lags(revision) {
    // A flush that is already scheduled will report all complete revisions.
    const reported = this.#hasChanged ? this.#complete : this.#reported;
    return this.#watchers.size > 0 && reported < revision;
  }

  /**
   * Requests progress for all watches. The results go to the client with the next message.
   *
   * @param {number} revision
   */
  requestProgress(revision) {
    for (const watcher of this.#watchers.values())
      this.#running.sockets.feeds.requestProgress(watcher, revision);
    this.#change();
  }

  /**
   * Sends the outbox, and then saves the state. In that order, the saved revisions never include
   * events that were not sent.
   */
  flush() {
    const isChanged = this.#hasChanged && this.#session;
    const complete = isChanged ? this.#complete : Infinity;
    if (complete < Infinity) {
      const { clusterId } = this.#running.sockets.feeds;
      if (complete > this.#reported)
        this.#append(JSON.stringify({ progress: complete, clusterId }));
      this.#reported = complete;
    }
    this.#hasChanged = false;
    this.#send();
    if (isChanged) this.#save();
  }

  #send() {
    const items = this.#outbox;
    this.#outbox = '';
    if (items) this.#connection.send(`{"result":[${items}]}`);
  }

  get #complete() {
    return [...this.#watchers.values()].reduce(
      (least, one) => Math.min(least, nextOf(one) - 1),
      Infinity,
    );
  }

  /** @returns {State['presences']} */
  get #present() {
    return [...this.#presences].flatMap(([id, { state }]) => (state ? [[id, state]] : []));
  }

  /**
   * The bytes of the attachment that are left for watches. It counts two bytes for each character.
   */
  get #room() {
    return STATE_BYTES - 2 * JSON.stringify([this.#connection.caller, this.#present]).length;
  }

  #save() {
    const created = [...this.#watchers].filter(([, { isCreated }]) => isCreated);
    const fits = this.bytes <= this.#room;
    const watches = fits ? created.map(([id, one]) => [id, one.create, nextOf(one)]) : undefined;
    const [session, pieces] = [this.#session?.name, this.#connection.takesPieces];
    this.#connection.save({ session, pieces, watches, presences: this.#present });
  }

  /** @param {Record<string, unknown>} hello */
  async #onHello({ session: id, pieces }) {
    const { caller } = this.#connection;
    if (typeof id !== 'string' || id.length > 64) throw malformed();
    const session = await this.#running.receipts.nameOf(caller, id);
    const user = await hashOf(identityOf(caller));
    if (this.#connection.isClosed) return;
    this.#connection.takesPieces = pieces === true;
    this.#begin(session);
    this.#save();
    this.#connection.sendResult(
      JSON.stringify({
        session,
        now: Date.now(),
        endsAt: caller.expires,
        pieces: caller.access !== 'read',
        user,
        upload: uploads.of(session),
        receiptMs: RECEIPT_MS,
        rate: caller.limits?.writesPerSecond,
      }),
    );
  }

  /**
   * Starts a session on this socket. Closes the session's previous socket, where duplicates of its
   * writes may still be queued.
   *
   * @param {string} name
   */
  #begin(name) {
    const { sessions } = this.#running.sockets;
    this.#session = { name, unsaved: [] };
    sessions.get(name)?.close(REPLACED);
    sessions.set(name, this.#connection);
  }

  /** @param {Request} request @param {Session} session */
  async #serve(request, session) {
    const { id, path, body, cancel } = request;
    if (Number.isSafeInteger(cancel)) return this.#cancel(Number(cancel));
    // Refuse each request of an old client, and not its greeting. After a refused greeting it would
    // silently fall back to HTTP.
    if (!this.#connection.takesPieces) {
      throw new EtcdError(
        Code.FailedPrecondition,
        'kvorum: this client runs a release before 0.6.0: reload the page, or update the package',
      );
    }
    const { caller } = this.#connection;
    const running = this.#running;
    this.#cancel(id);
    if (path === WATCH || path === PRESENT) {
      const admitted = await this.#paced(request, () => running.admit(caller, path, body));
      if (this.#connection.isClosed) return undefined;
      return path === WATCH ? this.#watch(id, admitted) : this.#addPresence(id).say(admitted);
    }
    if (!CARRIED.test(path))
      throw new EtcdError(Code.Unimplemented, 'kvorum: the socket does not carry this call');
    if (![request.until, request.acked].every(Number.isSafeInteger)) throw malformed();
    // Extend the deadline of a request that was already arriving when it passed, so that a slow
    // connection does not fail it.
    const wasUnderWay = request.until >= this.#connection.progressSince;
    const until = Math.max(request.until, wasUnderWay ? Date.now() + GRACE_MS : 0);
    const call = async () => {
      const answer = await running.call(caller, path, body, until);
      if (answer.code !== 0) throw new EtcdError(answer.code, answer.text);
      return answer;
    };
    if (IDEMPOTENT.test(path) || caller.access === 'read') return this.#finish(id, await call());
    const once = () => running.receipts.once(session, { ...request, until }, call);
    return this.#finish(id, await this.#paced(request, once));
  }

  /**
   * Runs a request. If it is `paced` and exceeds its token's rate limit, it waits and retries
   * instead of failing.
   *
   * @template T
   * @param {Request} request
   * @param {() => Promise<T>} attempt
   */
  async #paced({ paced }, attempt) {
    const connection = this.#connection;
    for (const deadline = Date.now() + DEADLINE_MS; ;) {
      try {
        return await attempt();
      } catch (error) {
        if (!paced || !isKind(error, 'RateLimited') || Date.now() > deadline) throw error;
        // Add jitter, so that other sockets that share the rate limit also get their turn.
        const ms = this.#running.rates.waitMs(connection.caller.limits);
        await sleep(ms + DRAIN_POLL_MS * Math.random(), REAL_TIME);
        if (connection.isClosed) throw error;
      }
    }
  }

  /**
   * Creates a watch. Resolves when the member has answered.
   *
   * @param {number} id
   * @param {string} body
   */
  #watch(id, body) {
    const given = fieldOf(parseRequest(body), 'create_request') ?? {};
    const create = JSON.stringify(
      Object.fromEntries(CREATE.map((name) => [name, fieldOf(given, name) || undefined])),
    );
    const next = Number(fieldOf(given, 'start_revision') ?? 0);
    if (!Number.isSafeInteger(next)) throw malformed();
    if (this.bytes + create.length > WATCH_BYTES_MAX)
      throw new EtcdError(
        Code.InvalidArgument,
        `kvorum: the requests of one client's watches have more than ${WATCH_BYTES_MAX} bytes: use a prefix`,
      );
    this.#running.sockets.checkWatchCapacity();
    return this.#running.unlessStopped(
      new Promise((answered) => this.#addWatcher(id, create, next, answered)),
    );
  }

  /**
   * @param {number} id
   * @param {string} create
   * @param {number} next
   * @param {(value?: unknown) => void} [answered] missing for a watch that is resumed after
   *   hibernation
   */
  #addWatcher(id, create, next, answered) {
    const { sockets } = this.#running;
    const start = `{"id":${id},"answer":`;
    const watcher = {
      create,
      next,
      answered,
      isCreated: !answered,
      onAnswer: (/** @type {string} */ text) => {
        this.#push(`${start}${text}}`, watcher.isCreated);
        if (watcher.isCreated) return;
        watcher.isCreated = true;
        if (this.#connection.isHeld) sockets.feeds.remove(watcher);
        this.#change();
        sockets.onChange();
        answered?.();
      },
      end: (/** @type {Answer} */ last) => this.#finish(id, last),
    };
    this.#watchers.set(id, watcher);
    this.bytes += create.length + ENTRY_BYTES;
    sockets.feeds.add(watcher, this.#connection.caller.user, !watcher.isCreated);
  }

  /**
   * Adds a presence, with an adapter through which it uses this socket as if it were its own.
   *
   * @param {number} id
   * @param {PresenceState} [state]
   */
  #addPresence(id, state) {
    const connection = this.#connection;
    const isListed = () => this.#presences.get(id) === entry;
    /** @type {Carrier} */
    const carrier = {
      running: this.#running,
      caller: connection.caller,
      get isOpen() {
        return connection.isOpen && isListed();
      },
      save: (/** @type {any} */ changed) => {
        entry.state = changed;
        if (this.#room < 0) throw needsLease('this socket has no room for another presence');
        this.#change();
      },
      sendResult: (text) => this.#push(`{"id":${id},"answer":${text}}`),
      close: async (error = REPLACED) => void (isListed() && this.#finish(id, error)),
    };
    const entry = { task: new Presence(carrier, state), state };
    this.#presences.set(id, entry);
    return entry.task;
  }

  /**
   * Sends the last answer to a request.
   *
   * @param {number} id
   * @param {Answer} answer
   */
  #finish(id, { code, text }) {
    this.#cancel(id);
    const outcome =
      code === 0 ? `"answer":${text}` : `"error":${JSON.stringify({ code, message: text })}`;
    this.#push(`{"id":${id},"now":${Date.now()},${outcome}}`);
  }

  /** @param {number} id */
  #cancel(id) {
    const [watcher, presence] = [this.#watchers.get(id), this.#presences.get(id)];
    if (!this.#watchers.delete(id) && !this.#presences.delete(id)) return;
    if (watcher) {
      this.bytes -= watcher.create.length + ENTRY_BYTES;
      this.#running.sockets.feeds.remove(watcher);
      watcher.answered?.();
    }
    presence?.task.end();
    this.#change();
  }

  /**
   * Marks the attachment as out of date, and schedules a flush.
   *
   * @param {string} [item] a message about the change for the client
   */
  #change(item) {
    this.#hasChanged = true;
    if (item) this.#push(item);
    else this.#running.sockets.flushes.soon(this);
  }

  /** @param {string} item */
  #append(item) {
    this.#outbox += this.#outbox ? `,${item}` : item;
  }

  /** @param {string} item */
  #push(item, isEvent = false) {
    this.#append(item);
    if (this.#outbox.length > MESSAGE_BYTES) this.#send();
    else if (isEvent) this.#running.sockets.flushes.paced(this);
    else this.#running.sockets.flushes.soon(this);
  }
}
