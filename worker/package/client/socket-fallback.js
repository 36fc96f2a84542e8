// Decides whether a client uses a store's socket or HTTP.
//
//   http ── a request, if the socket is offered and no fallback is recent ──► socket
//   http ◄────────────── the server has no socket for this client ─────────── socket
//
// From both, `close` leads to `closed`, which is final.

import { Code } from './error.js';
import { REAL_TIME } from './time.js';

/**
 * The number of sockets that must fail while HTTP works before the client falls back to HTTP, and
 * the least time for which it then stays with HTTP.
 */
const [BLOCKED_ATTEMPTS, FALLBACK_MS] = [4, 60_000];

export class Fallback {
  #gateway;
  /** @type {'http' | 'socket' | 'closed'} */
  #state;
  #fellBackAt = -Infinity;
  /** The number of sockets that have failed while HTTP worked, since the last greeting. */
  #blocked = 0;

  /**
   * @param {{ offersSocket?: boolean }} gateway knows whether the last HTTP response offered a
   *   socket
   * @param {boolean} isOn whether to try the socket before a response has offered it
   */
  constructor(gateway, isOn) {
    this.#gateway = gateway;
    this.#state = isOn ? 'socket' : 'http';
  }

  /** Whether the socket is in use. */
  get isOn() {
    return this.#state === 'socket';
  }

  /** Whether the next request would use the socket. */
  get isAvailable() {
    if (this.#state !== 'http') return this.isOn;
    return Boolean(this.#gateway.offersSocket) && REAL_TIME.now() - this.#fellBackAt > FALLBACK_MS;
  }

  /** Switches to the socket if it is available. Returns whether it is in use. */
  select() {
    if (this.isAvailable) this.#state = 'socket';
    return this.isOn;
  }

  onGreeting() {
    this.#blocked = 0;
  }

  /**
   * Handles a socket that was lost before its greeting. Falls back to HTTP, where a refusal comes
   * with its reason, if the server has no socket for this client. Returns whether it fell back.
   *
   * @param {any} error has `status` if the server answered by HTTP
   * @param {boolean} wasGreeted whether an earlier socket was greeted
   */
  onFailure({ code, status }, wasGreeted) {
    if (code === Code.Unauthenticated || status === 429 || status >= 500) return false;
    // A Worker's own CORS headers may hide the offer, so an earlier greeting counts as one too.
    const isOffered = this.#gateway.offersSocket || wasGreeted;
    // Allow several attempts: the server may have been down for the socket, and back for the HTTP
    // request that followed it.
    const isMissing =
      status === undefined
        ? code !== Code.Unavailable
        : !isOffered || ++this.#blocked >= BLOCKED_ATTEMPTS;
    if (isMissing) [this.#state, this.#fellBackAt] = ['http', REAL_TIME.now()];
    return isMissing;
  }

  close() {
    this.#state = 'closed';
  }
}
