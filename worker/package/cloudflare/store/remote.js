// A store's object as a Worker reaches it: by RPC, and by WebSockets, which let it hibernate.
//
// A stub belongs to one request of the Worker, and breaks when its object restarts. So each call
// takes a new one.

import { Code, EtcdError } from '../../client/error.js';
import { CALLER_HEADER, MARKER, checkName } from './calls.js';

/** @typedef {import('./calls.js').Caller} Caller */

/** @param {import('../index.js').Stores} stores */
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
   * @param {import('../index.js').Stores} stores
   * @param {Caller} caller
   * @param {import('../index.js').Placement} placement
   */
  constructor(stores, caller, { locationHint }) {
    checkBinding(stores);
    checkName(caller.store);
    this.#stores = stores;
    this.#caller = caller;
    this.#placement = { locationHint };
  }

  /**
   * Calls a method of `Store`.
   *
   * @param {string} method
   * @param {unknown[]} args
   * @param {string} [user]
   * @returns {Promise<import('./calls.js').Answer>}
   */
  async call(method, args, user = this.#caller.user) {
    try {
      return await this.#stub()[method]({ ...this.#caller, user }, ...args);
    } catch (error) {
      throw this.#lost(error);
    }
  }

  /**
   * @param {string} url
   * @param {Record<string, string>} [headers]
   * @param {Partial<Caller>} [more]
   * @returns {Promise<Response>}
   */
  async fetch(url, headers, more) {
    const caller = encodeURIComponent(JSON.stringify({ ...this.#caller, ...more }));
    try {
      return await this.#stub().fetch(new URL(url, 'https://store'), {
        headers: { ...headers, [CALLER_HEADER]: caller },
      });
    } catch (error) {
      throw this.#lost(error);
    }
  }

  /**
   * Sends requests over a new socket. The object pauses while `hear` has not finished with its
   * messages. `lost` is called at most once, and not after `end`.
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
    /** @type {string[]} The requests from before the socket is open. */
    const early = requests ? [requests] : [];
    /** @type {unknown} */
    let heard;
    const say = (/** @type {string} */ text) => {
      if (!socket) early.push(text);
      else if (socket.readyState === WebSocket.OPEN) socket.send(text);
    };
    const end = () => {
      isOver = true;
      if (socket?.readyState === WebSocket.OPEN) socket.close(1000);
    };
    const fail = (/** @type {EtcdError} */ error) => {
      const wasOver = isOver;
      end();
      if (!wasOver) lost(error);
    };
    const read = (/** @type {MessageEvent} */ { data }) => {
      if (isOver) return;
      if (data.startsWith(MARKER)) Promise.resolve(heard).then(() => say(data));
      else heard = hear(data);
    };
    this.fetch(path, { Upgrade: 'websocket' }, { user })
      .then(async (response) => {
        socket = response.webSocket;
        if (!socket) throw await errorOf(response);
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

  #stub() {
    return this.#stores.get(this.#stores.idFromName(this.#caller.store), this.#placement);
  }

  /** @param {any} cause */
  #lost(cause) {
    // An overloaded object must not get the call again at once, as it would after `Unavailable`.
    const code = cause.overloaded ? Code.ResourceExhausted : Code.Unavailable;
    const more = { unsent: false, cause };
    return new EtcdError(
      code,
      `store ${JSON.stringify(this.#caller.store)}: ${cause.message}`,
      more,
    );
  }
}

/** The error in an object's response. @param {Response} response */
export async function errorOf(response) {
  const { code = Code.Unknown, message = response.statusText } = await response
    .json()
    .catch(() => ({}));
  return new EtcdError(code, message);
}
