// The transport of a client in a Worker. Calls use RPC. Streams and calls that wait for other
// clients use a WebSocket, because a pending RPC call would keep the object from hibernating.

import { abortable } from '../../client/abortable.js';
import { METHODS } from '../../client/encode.js';
import { Code, EtcdError } from '../../client/error.js';
import { REQUEST_BYTES } from '../../http/routes.js';
import { resultOf, tooLarge, waits } from './calls.js';

/** @import { Transport } from '../../client/transport.js' */
/** @import { Remote } from './remote.js' */

/** @implements {Transport} */
export class StoreTransport {
  /** @type {Transport['capabilities']} */
  capabilities = { isStore: true, order: 'lanes', takesProtobuf: 'ranges' };
  #remote;
  /**
   * Each of these ends an open stream.
   *
   * @type {Set<(error: Error) => void>}
   */
  #streams = new Set();
  #isClosed = false;

  /** @param {Remote} remote */
  constructor(remote) {
    this.#remote = remote;
    if (remote.isOwn) this.capabilities = { ...this.capabilities, isOwn: true };
  }

  /** @type {Transport['call']} */
  async call(path, request, signal, user, write) {
    if (waits(path)) return this.#wait(path, request, signal, user);
    if (request instanceof Uint8Array) return abortable(this.#range(request, user), signal);
    const body = JSON.stringify(request);
    if (body.length > REQUEST_BYTES) throw tooLarge();
    const answered = write?.kind
      ? this.#remote.write(write.kind, 'kvorumCall', [path, body], { user })
      : this.#remote.call('kvorumCall', [path, body], user);
    return abortable(answered.then(resultOf), signal);
  }

  /**
   * @param {Uint8Array} request a read in protobuf
   * @param {string} [user]
   */
  async #range(request, user) {
    if (request.length > REQUEST_BYTES) throw tooLarge();
    // Copy the request, because RPC would send all of the buffer that it shares with others.
    const more = { range: request.slice() };
    const answer = await this.#remote.call('kvorumCall', [METHODS.get.path, '{}', more], user);
    return Object(answer).bytes ?? resultOf(answer);
  }

  /** @type {Transport['stream']} */
  stream(path, request, { hear, lost }, user) {
    if (this.#isClosed) {
      queueMicrotask(() => lost(closed()));
      return { end() {} };
    }
    const end = () => {
      this.#streams.delete(fail);
      socket.end();
    };
    const fail = (/** @type {Error} */ error) => {
      end();
      lost(error);
    };
    const read = (/** @type {string} */ text) => {
      const { result, error } = JSON.parse(text);
      if (error) fail(new EtcdError(error.code, error.message));
      else hear(result ?? JSON.parse(text));
    };
    const socket = this.#remote.listen(
      path,
      JSON.stringify(request),
      { hear: read, lost: fail },
      user,
    );
    this.#streams.add(fail);
    return { end };
  }

  // There is no process to keep alive: a Worker lives for as long as its request.
  hold() {}

  async close() {
    this.#isClosed = true;
    for (const fail of this.#streams) fail(closed());
  }

  /**
   * Waits for a lock or an election over a socket. Closing the socket leaves the queue.
   *
   * @type {Transport['call']}
   */
  #wait(path, request, signal, user) {
    /** @type {{ end(): unknown }} */
    let stream;
    const answer = new Promise((hear, lost) => {
      stream = this.stream(path, request, { hear, lost }, user);
    });
    return abortable(answer, signal).finally(() => stream.end());
  }
}

// The code is `Aborted`, because a watch does not retry after that one.
const closed = () => new EtcdError(Code.Aborted, 'this client is closed');
