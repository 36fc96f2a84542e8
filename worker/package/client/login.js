// Wraps a transport (the type `Way`) and adds the user's token to each call. Clusters without users
// need no token, so it logs in only when a call is refused for lack of a valid token.
//
//   call ──► send it ──► refused ──► log in ──► send the same call again
//
// A refused call had no effect, so any call can be repeated.

import { Code, EtcdError } from './error.js';

/** @typedef {import('./way.js').Way} Way */

// etcd's errors for a token that has expired, is missing, or predates a change to users or roles.
const REFUSED = [
  'etcdserver: invalid auth token',
  'etcdserver: user name is empty',
  'etcdserver: revision of auth store is old',
];

/** @param {string | undefined} message */
const isRefused = (message) => REFUSED.some((refused) => message?.includes(refused));

/**
 * Adds a login or a token to a transport. Without either, returns the transport unchanged.
 *
 * @param {Way} transport
 * @param {{ user: string, password: string } | undefined} user
 * @param {string} [token]
 * @returns {Way}
 */
export const loggedIn = (transport, user, token) =>
  user || token !== undefined ? new Login(transport, user, token) : transport;

/** @implements {Way} */
class Login {
  #transport;
  #user;
  /** @type {string | undefined} */
  #token;
  /** @type {Promise<void> | undefined} The login in flight. */
  #pendingLogin;

  /**
   * @param {Way} transport
   * @param {{ user: string, password: string } | undefined} user
   * @param {string | undefined} token the initial token
   */
  constructor(transport, user, token) {
    this.#transport = transport;
    this.#user = user;
    this.#token = token;
  }

  get url() {
    return this.#transport.url;
  }

  get takesProtobuf() {
    return this.#transport.takesProtobuf;
  }

  /** @type {Way['call']} */
  async call(path, request, signal) {
    const token = this.#token;
    try {
      return await this.#transport.call(path, request, signal, token);
    } catch (error) {
      if (!this.#user || !(error instanceof Error) || !isRefused(error.message)) throw error;
    }
    await this.#logIn(token);
    return this.#transport.call(path, request, signal, this.#token);
  }

  /** @type {Way['stream']} */
  stream(path, request, { hear, lost }) {
    const token = this.#token;
    // Reporting the stream as lost makes the watch reopen it, with the new token.
    const refused = () =>
      this.#logIn(token).then(
        () => lost(new EtcdError(Code.Unavailable, 'the user had to log in')),
        lost,
      );
    return this.#transport.stream(
      path,
      request,
      {
        hear: (response) => {
          if (this.#user && response.canceled && isRefused(response.cancel_reason)) refused();
          else hear(response);
        },
        lost: (error) => {
          if (this.#user && isRefused(error.message)) refused();
          else lost(error);
        },
      },
      token,
    );
  }

  /** @param {number} delta */
  hold(delta) {
    this.#transport.hold(delta);
  }

  close() {
    return this.#transport.close();
  }

  /**
   * Gets a new token, unless the old one was already replaced.
   *
   * @param {string | undefined} staleToken
   */
  async #logIn(staleToken) {
    if (this.#token !== staleToken) return;
    this.#pendingLogin ??= this.#authenticate().finally(() => {
      this.#pendingLogin = undefined;
    });
    await this.#pendingLogin;
  }

  async #authenticate() {
    const { user: name, password } = this.#user ?? {};
    try {
      const { token } = await this.#transport.call('/v3/auth/authenticate', { name, password });
      this.#token = token;
    } catch (error) {
      if (!(error instanceof EtcdError) || error.code !== Code.Unavailable) throw error;
      // Mark the error as `unsent`: the call that needs this login had no effect, so it can be retried.
      const more = { unsent: true, cause: error };
      throw new EtcdError(error.code, error.message, more);
    }
  }
}
