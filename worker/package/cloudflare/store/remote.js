// Connects a Worker to a store's object: by RPC for calls, and by WebSockets for streams, which let
// the object hibernate.
//
// Stubs are not cached, because a stub belongs to one request of the Worker, and breaks when its
// object restarts. But the platform keeps calls in order only on one stub, so overlapping calls
// share one. Where that is not possible, sequence numbers (sequence.js) restore the order of
// writes.

import { isKind } from '../../client/error-kinds.js';
import { Code, EtcdError } from '../../client/error.js';
import { sleep } from '../../client/pauses.js';
import { ALIVE, HEARTBEAT, PING, Pulse } from '../../client/pulse.js';
import { REAL_TIME } from '../../client/time.js';
import { extendRequest } from '../../client/worker-requests.js';
import { isRefusedByPlatform } from '../object/platform-errors.js';
import { CALLER_HEADER, MARKER, WATCH, checkName } from './calls.js';
import { ARRIVAL_MS, Sequence } from './sequence.js';

/** @import { Placement, Stores } from '../index.js' */
/** @import { Answer, Caller } from './calls.js' */
/** @import { SequenceNumber } from './sequence.js' */

/** The first compatibility date with RPC. */
const OLDEST_DATE = '2024-04-03';
/** The platform's errors for a call to a class that is no `Store`. */
const NO_STORE = /does not implement the method|does not support RPC/;
/** The first pause after a follow-up that an overloaded object has refused. */
const FOLLOW_UP_MS = 500;
const OTHER_REQUEST = /Cannot perform I\/O on behalf of a different/;

/** @param {Stores} stores */
export function checkBinding(stores) {
  if (typeof stores?.idFromName !== 'function') {
    throw new TypeError(
      'the stores are a binding such as env.STORES: add it to durable_objects in wrangler.jsonc',
    );
  }
}

export class Remote {
  #stores;
  #caller;
  #placement;
  /**
   * The stub that the calls in flight share.
   *
   * @type {{ stub: any, calls: number } | undefined}
   */
  #shared;
  #sequence = new Sequence((sequenceNumber) => this.#followUp(sequenceNumber));

  /**
   * @param {Stores} stores
   * @param {Caller} caller
   * @param {Placement} placement
   */
  constructor(stores, caller, { locationHint }) {
    checkBinding(stores);
    checkName(caller.store);
    this.#stores = stores;
    this.#caller = caller;
    this.isOwn = Boolean(caller.isOwn);
    this.#placement = { locationHint };
  }

  /**
   * The object of another store in this namespace.
   *
   * @param {string} store
   */
  sibling(store) {
    return new Remote(this.#stores, { ...this.#caller, store }, {});
  }

  /**
   * Calls a method of `Store`.
   *
   * @param {string} method
   * @param {unknown[]} args
   * @param {string} [user]
   * @returns {Promise<Answer>}
   */
  async call(method, args, user = this.#caller.user) {
    const shared = (this.#shared ??= { stub: this.#stub(), calls: 0 });
    const isFirst = shared.calls === 0;
    shared.calls += 1;
    const drop = () => {
      if (this.#shared === shared) this.#shared = undefined;
    };
    try {
      return await shared.stub[method]({ ...this.#caller, user }, ...args);
    } catch (error) {
      drop();
      // The shared stub may belong to another request. The platform then refuses the call before
      // sending it, so it is safe to repeat with a new stub.
      const { remote, message } = Object(error);
      if (!isFirst && !remote && OTHER_REQUEST.test(message)) return this.call(method, args, user);
      throw this.#lost(error);
    } finally {
      shared.calls -= 1;
      if (shared.calls === 0) drop();
    }
  }

  /**
   * Like `call`, for a method that changes the store. It appends the write's sequence number and
   * `options` to the arguments.
   *
   * @param {string} lane
   * @param {string} method
   * @param {unknown[]} args
   * @param {{ user?: string, ready?: Promise<void>, options?: object }} more the write gets its
   *   number at once, and is sent when `ready` resolves
   */
  write(lane, method, args, { user, ready, options } = {}) {
    const answer = this.#sequence.send(lane, async (sequenceNumber) => {
      if (ready) await ready;
      return this.call(method, [...args, sequenceNumber, options], user);
    });
    // Keep the Worker's request alive even if the caller stops waiting, because later writes wait
    // for this one.
    extendRequest(answer);
    return answer;
  }

  /**
   * @param {string} url
   * @param {Record<string, string>} [headers]
   * @param {Partial<Caller>} [more]
   * @returns {Promise<Response>}
   */
  async fetch(url, headers, more) {
    const caller = encodeURIComponent(JSON.stringify({ ...this.#caller, ...more }));
    const stub = this.#stub();
    /** @type {Response} */
    let response;
    try {
      response = await stub.fetch(new URL(url, 'https://store'), {
        headers: { ...headers, [CALLER_HEADER]: caller },
      });
    } catch (error) {
      if (isFromClass(error)) await this.#checkClass();
      throw this.#lost(error);
    }
    if (!response.headers.has(HEARTBEAT)) await this.#checkClass();
    return response;
  }

  /**
   * Sends requests over a new socket, and calls `hear` for each message. If `hear` returns a
   * promise, the object's flow control waits for it. `lost` is called at most once, and not after
   * `end`.
   *
   * @param {string} path
   * @param {string} requests
   * @param {{ hear(text: string): unknown, lost(error: EtcdError): void }} listener
   * @param {string} [user]
   */
  listen(path, requests, { hear, lost }, user = this.#caller.user) {
    /** @type {WebSocket | null | undefined} */
    let socket;
    let isOver = false;
    /**
     * The requests that are buffered until the socket is open.
     *
     * @type {string[]}
     */
    const early = requests ? [requests] : [];
    /** @type {unknown} */
    let handled;
    const say = (/** @type {string} */ text) => {
      if (!socket) early.push(text);
      else if (socket.readyState === WebSocket.OPEN) socket.send(text);
    };
    const end = () => {
      isOver = true;
      pulse.stop();
      if (socket) hangUp(socket);
    };
    const fail = (/** @type {EtcdError} */ error) => {
      const wasOver = isOver;
      end();
      if (!wasOver) lost(error);
    };
    const pulse = new Pulse((error) => fail(this.#lost(error)));
    const read = (/** @type {MessageEvent} */ { data }) => {
      pulse.hear();
      if (isOver || data === ALIVE) return;
      if (data.startsWith(MARKER)) Promise.resolve(handled).then(() => say(data));
      else handled = hear(data);
    };
    this.fetch(path, { Upgrade: 'websocket' }, { user })
      .then(async (response) => {
        socket = response.webSocket;
        if (!socket) throw await errorOf(response);
        if (response.headers.has(HEARTBEAT)) pulse.expect(() => say(PING));
        pulse.hear();
        socket.accept();
        socket.addEventListener('message', read);
        const closed = () => fail(this.#lost(new Error('the connection was closed')));
        socket.addEventListener('close', closed);
        socket.addEventListener('error', closed);
        if (isOver) end();
        else early.splice(0).forEach(say);
      })
      .catch(fail);
    return { say, end };
  }

  /**
   * Asks for the answer to a write that is waiting in the object. It retries if the object is
   * overloaded, because that refusal says nothing about the write's outcome.
   *
   * @param {SequenceNumber} sequenceNumber
   */
  async #followUp(sequenceNumber) {
    for (let pauseMs = FOLLOW_UP_MS; ; pauseMs *= 2) {
      try {
        return await this.call('kvorumFollowUp', [sequenceNumber]);
      } catch (error) {
        if (!isKind(error, 'Overloaded') || pauseMs > ARRIVAL_MS / 2) throw error;
        await sleep(pauseMs, REAL_TIME);
      }
    }
  }

  #stub() {
    let stub;
    try {
      stub = this.#stores.get(this.#stores.idFromName(this.#caller.store), this.#placement);
    } catch (error) {
      // The platform refuses a wrong `locationHint` here.
      if (error instanceof TypeError) throw this.#error(Code.InvalidArgument, error.message, error);
      throw this.#lost(error);
    }
    if (typeof stub.kvorumCall === 'function') return stub;
    throw this.#error(
      Code.FailedPrecondition,
      `this Worker has no RPC: set compatibility_date in wrangler.jsonc to ${OLDEST_DATE} or later`,
    );
  }

  /**
   * Throws if the object is not a store. That takes an RPC call, because any class may answer
   * `fetch`.
   */
  async #checkClass() {
    // A store refuses this call without starting its member.
    await this.call('kvorumCall', [WATCH, '']).catch((error) => {
      if (error.code === Code.FailedPrecondition) throw error;
    });
  }

  /** @param {any} cause an error of the platform, or of a connection */
  #lost(cause) {
    if (isFromClass(cause) && NO_STORE.test(cause.message)) {
      const advice = `the binding's class_name must name Store of kvorum/cloudflare, or a class that extends it`;
      return this.#error(Code.FailedPrecondition, `${advice} (${cause.message})`, cause);
    }
    // Report overload as `ResourceExhausted`. After `Unavailable`, the client would retry at once,
    // and add to the load.
    const code = isRefusedByPlatform(cause) ? Code.ResourceExhausted : Code.Unavailable;
    return this.#error(code, cause.message, cause);
  }

  /** @param {number} code @param {string} text @param {unknown} [cause] */
  #error(code, text, cause) {
    const more = { unsent: false, cause };
    return new EtcdError(code, `store ${JSON.stringify(this.#caller.store)}: ${text}`, more);
  }
}

/**
 * Whether an error was thrown by the object's class, and not caused by a restart or by overload.
 *
 * @param {any} error
 */
const isFromClass = ({ remote, retryable, overloaded, durableObjectReset }) =>
  remote && !retryable && !overloaded && !durableObjectReset;

/**
 * Closes a socket, or answers its peer's close, which older compatibility dates leave to the Worker.
 *
 * @param {WebSocket} socket
 */
export function hangUp(socket) {
  try {
    socket.close(1000);
  } catch {
    // The socket is closed already.
  }
}

/**
 * The error in an object's response.
 *
 * @param {Response} response
 */
export async function errorOf(response) {
  const { code = Code.Unknown, message = response.statusText } = await response
    .json()
    .catch(() => ({}));
  return new EtcdError(code, message);
}
