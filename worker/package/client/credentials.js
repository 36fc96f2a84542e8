// Where a client gets its tokens: from a user's password, or from a function of the application.

import { abortable } from './abortable.js';
import { Code, EtcdError } from './error.js';
import { identityInToken } from './identity.js';
import { REAL_TIME } from './time.js';

/** @import { SessionTokenSource } from '../index.js' */
/** @import { Transport } from './transport.js' */

/**
 * @typedef {object} Credentials
 * @property {() => Promise<string>} obtain gets a new token
 * @property {boolean} isBearer whether `obtain` passes the token to the transport, which needs one
 *   before its first call. Otherwise the token is obtained after the first refusal, and sent with
 *   each later call.
 */

/** The timeout for the application's token function. After it, the function is called again. */
const TOKEN_TIMEOUT_MS = 10_000;
const TOKEN = /^[!-~]+$/;
/**
 * How long the token that revealed a new user is reused for that user's first request, instead of
 * calling the token function again.
 */
const FRESH_MS = 1000;
const NO_TOKEN = 'the function token has returned no token, but perhaps the text of an error';

export const loggedOut = () =>
  new EtcdError(Code.Unauthenticated, 'kvorum: the user has logged out', { kind: 'LoggedOut' });

/**
 * @param {Transport} transport
 * @param {{ user: string, password: string }} login
 * @returns {Credentials}
 */
export const passwordOf = (transport, { user: name, password }) => ({
  isBearer: false,
  async obtain() {
    try {
      return (await transport.call('/v3/auth/authenticate', { name, password })).token;
    } catch (error) {
      if (!(error instanceof EtcdError) || error.code !== Code.Unavailable) throw error;
      throw unsent(error.message, error);
    }
  },
});

/**
 * @param {{ useToken(token: string): void }} gateway
 * @param {() => Promise<unknown>} source
 * @returns {Credentials}
 */
export const bearerOf = (gateway, source) => ({
  isBearer: true,
  async obtain() {
    const token = await source();
    if (typeof token !== 'string') {
      const words = `the function token must return a text, and has returned the type ${typeof token}`;
      throw new EtcdError(Code.InvalidArgument, words);
    }
    // The text is not quoted, because it may contain a secret.
    if (!TOKEN.test(token.trim()))
      throw new EtcdError(Code.Unauthenticated, NO_TOKEN, { kind: 'NoToken' });
    gateway.useToken(token.trim());
    return token;
  },
});

/**
 * Wraps the application's token function, so that it returns tokens of only one user. A token of
 * another user is passed to `onOtherUser` instead.
 *
 * @param {SessionTokenSource} source
 * @param {string | undefined} first a token that `source` has just returned
 * @param {AbortSignal} ended
 * @param {(token: string | null) => void} onOtherUser aborts `ended`
 * @param {() => void} onLogin is called when a token follows `null`
 */
export function sameUser(source, first, ended, onOtherUser, onLogin) {
  let wasNull = false;
  let [identity, hadToken] = [identityInToken(first), Boolean(first)];
  let freshUntil = first ? REAL_TIME.now() + FRESH_MS : -Infinity;
  return async () => {
    ended.throwIfAborted();
    const token = REAL_TIME.now() < freshUntil ? first : await abortable(callSource(source), ended);
    const found = identityInToken(token);
    freshUntil = -Infinity;
    identity ??= found;
    if (token === null ? hadToken : found && found !== identity) onOtherUser(token ?? null);
    ended.throwIfAborted();
    if (wasNull && token !== null) onLogin();
    wasNull = token === null;
    if (wasNull) throw loggedOut();
    hadToken = true;
    return token;
  };
}

/** @param {SessionTokenSource} source */
async function callSource(source) {
  const late = new AbortController();
  const timeout = () => late.abort(new Error(`no result within ${TOKEN_TIMEOUT_MS / 1000} s`));
  const timer = REAL_TIME.setTimeout(timeout, TOKEN_TIMEOUT_MS);
  timer.unref?.();
  try {
    return await abortable(Promise.resolve(source()), late.signal);
  } catch (error) {
    const reason = /** @type {any} */ (error)?.message ?? error;
    throw unsent(`the function token has failed: ${reason}`, error);
  } finally {
    REAL_TIME.clearTimeout(timer);
  }
}

/**
 * The error for a token that could not be obtained. The call that needs the token was not sent, so
 * it is safe to repeat.
 *
 * @param {string} message
 * @param {unknown} cause
 */
function unsent(message, cause) {
  const more = { unsent: true, cause };
  return new EtcdError(Code.Unavailable, message, more);
}
