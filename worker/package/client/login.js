// Wraps a transport (the type `Transport`), and gets a new token when one is refused. Clusters
// without users need no token, so a user logs in only when a call is refused for lack of a valid
// token.
//
//   call ──► send it ──► refused ──► get a token ──► send the same call again
//
// A refused call had no effect, so any call can be repeated.

import { abortable } from './abortable.js';
import { isKind } from './error-kinds.js';
import { CHANNEL } from './protocol.js';
import { bearerOf, passwordOf } from './credentials.js';
import { Code, EtcdError } from './error.js';
import { Renewal } from './renewal.js';
import { routine } from './retries.js';
import { REAL_TIME } from './time.js';

/** @import { ErrorKind } from '../index.js' */
/** @import { Credentials } from './credentials.js' */
/** @import { Transport } from './transport.js' */

/**
 * The errors for a token that has expired, is missing, or predates a change to users or roles.
 *
 * @type {ErrorKind[]}
 */
const REFUSED = ['InvalidAuthToken', 'TokenExpired', 'UserEmpty', 'AuthOldRevision'];
/** A stream fails once this many tokens of the token function were refused in a row. */
const REFUSED_TOKENS = 3;
/**
 * If a token was ever accepted, the refusals must also last this long before a stream fails,
 * because the server that issues the tokens may be restarting.
 */
const REFUSAL_GRACE_MS = 30_000;

/**
 * Adds a login or a token to a transport. Without either, returns the transport unchanged.
 *
 * @param {Transport} transport
 * @param {{ user: string, password: string } | undefined} user
 * @param {string} [token]
 * @returns {Transport}
 */
export const loggedIn = (transport, user, token) =>
  user || token !== undefined
    ? new Login(transport, user && passwordOf(transport, user), token)
    : transport;

/**
 * Lets a gateway get its bearer tokens from a function, if there is one.
 *
 * @param {Transport & { useToken(token: string): void }} gateway
 * @param {(() => Promise<unknown>) | undefined} source
 * @returns {Transport}
 */
export const renewing = (gateway, source) =>
  source ? new Login(gateway, bearerOf(gateway, source), undefined) : gateway;

/** @implements {Transport} */
class Login {
  #transport;
  #credentials;
  /**
   * The current token. Each renewal creates a new object, even for the same token, so that a caller
   * can see whether its token has been renewed.
   *
   * @type {{ token?: string }}
   */
  #current;
  #renewal = new Renewal(() => this.#obtain());
  /** The renewals since a token was last accepted, and the time of the first of them. */
  #unaccepted = { count: 0, since: 0 };
  #wasAccepted = false;
  /**
   * The number of refused writes that are being repeated. While there are any, the transport
   * promises no order, because a new write could overtake them.
   */
  #repeated = 0;

  /**
   * @param {Transport} transport
   * @param {Credentials | undefined} credentials
   * @param {string | undefined} token the initial token
   */
  constructor(transport, credentials, token) {
    this.#transport = transport;
    this.#credentials = credentials;
    this.#current = { token };
  }

  get url() {
    return this.#transport.url;
  }

  get capabilities() {
    const { capabilities } = this.#transport;
    const mayOvertake =
      this.#repeated > 0 || this.#renewal.isPending || capabilities.order === 'puts';
    return mayOvertake ? { ...capabilities, order: undefined } : capabilities;
  }

  /** @type {Transport['call']} */
  async call(path, request, signal, user, write) {
    if (this.#lacksToken) await abortable(this.#renew(this.#current), signal);
    const used = this.#current;
    let answer;
    try {
      answer = await this.#transport.call(path, request, signal, this.#userToken(user), write);
    } catch (error) {
      if (!this.#isRefusal(error)) throw this.#notRefused(error);
      // Count only writes. A read needs no order, and it never settles if its Worker's request
      // ends, which would leave the count too high for ever.
      const count = write ? 1 : 0;
      this.#repeated += count;
      answer = await abortable(this.#renew(used), signal)
        .then(() => this.#transport.call(path, request, signal, this.#userToken(user), write))
        .finally(() => (this.#repeated -= count));
    }
    this.#recordAccepted();
    return answer;
  }

  /** @type {Transport['stream']} */
  stream(path, request, { hear, lost }, user) {
    // Get a fresh token for each socket to a store, so that the application checks its user again.
    const asksFirst = path === CHANNEL && this.#credentials?.isBearer;
    if (asksFirst && !this.#lacksToken) this.#current = {};
    const used = this.#current;
    // Reporting the stream as lost makes its owner reopen it, with the new token.
    const again = () =>
      lost(routine(new EtcdError(Code.Unavailable, 'the client needed a new token')));
    const failed = (/** @type {any} */ error) =>
      error.code === Code.Unauthenticated && !this.#givesUp && !isKind(error, 'LoggedOut')
        ? again()
        : lost(error);
    let isRefused = false;
    const refused = (/** @type {Error} */ error) => {
      isRefused = true;
      if (!this.#givesUp) return asksFirst ? again() : void this.#renew(used).then(again, failed);
      // Drop the token, so that a later call or stream calls the token function again.
      if (this.#current === used) this.#current = {};
      return lost(new EtcdError(Code.Unauthenticated, error.message));
    };
    const listener = {
      hear: (/** @type {any} */ response) => {
        const reason = response.canceled && new EtcdError(Code.Canceled, response.cancel_reason);
        if (reason && this.#isRefusal(reason)) return refused(reason);
        this.#recordAccepted();
        return hear(response);
      },
      lost: (/** @type {Error} */ error) => {
        // A socket closes after a refusal, which has already been handled.
        if (isRefused) return undefined;
        return this.#isRefusal(error) ? refused(error) : lost(this.#notRefused(error));
      },
    };
    const open = () => this.#transport.stream(path, request, listener, this.#userToken(user));
    if (!this.#lacksToken) return open();
    let isOver = false;
    const opened = this.#renew(used).then(() => (isOver ? undefined : open()));
    opened.catch(failed);
    return {
      say: (text) => void opened.then((stream) => stream?.say?.(text)),
      end() {
        isOver = true;
        opened.then((stream) => stream?.end()).catch(() => {});
      },
    };
  }

  /** @param {number} delta */
  hold(delta) {
    this.#transport.hold(delta);
  }

  close() {
    return this.#transport.close();
  }

  get #lacksToken() {
    return Boolean(this.#credentials?.isBearer) && this.#current.token === undefined;
  }

  /**
   * Whether too many tokens of the token function were refused. A wrong password needs no such
   * limit, because the login itself fails, but a wrong token fails only when it is used.
   */
  get #givesUp() {
    if (!this.#credentials?.isBearer) return false;
    const { count, since } = this.#unaccepted;
    const isInGracePeriod = this.#wasAccepted && REAL_TIME.now() - since < REFUSAL_GRACE_MS;
    return count >= REFUSED_TOKENS && !isInGracePeriod;
  }

  /** @param {string | undefined} outer the token of a login that wraps this one */
  #userToken(outer) {
    return this.#credentials?.isBearer ? outer : this.#current.token;
  }

  /** @param {any} error */
  #isRefusal(error) {
    if (!this.#credentials || !(error instanceof Error)) return false;
    // A proxy may refuse a bearer token with any message, so the code alone decides.
    if (this.#credentials.isBearer && Object(error).code === Code.Unauthenticated) return true;
    if (this.#credentials.isBearer && isKind(error, 'UserEmpty')) return false;
    return isKind(error, ...REFUSED);
  }

  /**
   * Resets the count of refusals, and returns the error. Otherwise tokens that merely expire during
   * an outage would count as refused in a row.
   *
   * @template E
   * @param {E} error
   */
  #notRefused(error) {
    this.#unaccepted.count = 0;
    return error;
  }

  #recordAccepted() {
    this.#wasAccepted = true;
    this.#unaccepted.count = 0;
  }

  /**
   * Gets a new token, unless the old one was already replaced.
   *
   * @param {{ token?: string }} stale
   */
  async #renew(stale) {
    if (this.#current !== stale && !this.#lacksToken) return;
    await this.#renewal.join();
  }

  async #obtain() {
    const count = () => {
      const { count: before, since } = this.#unaccepted;
      this.#unaccepted = { count: before + 1, since: before > 0 ? since : REAL_TIME.now() };
    };
    try {
      this.#current = { token: await this.#credentials?.obtain() };
      count();
    } catch (error) {
      // Count only refusals, so that an outage never ends a stream, however long it lasts.
      if (Object(error).code === Code.Unauthenticated) count();
      throw error;
    }
  }
}
