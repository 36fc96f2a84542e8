// The kinds of errors. This file defines those that JavaScript raises, and is the only one that reads
// an error's text.
//
// An error that is raised for a caller in the same thread is given its kind. One that has come over a
// connection is a code and a text, as in etcd and in all releases, and generated/error-texts.js
// knows its kind. `cargo xtask fix` writes that table, the type `ErrorKind` and docs/errors.md.

import { ERROR_TEXTS } from '../generated/error-texts.js';

/** @import { ErrorKind } from '../index.js' */

/**
 * @typedef {object} OwnKinds
 * @property {never} Closed The client, the watch or the presence is closed. Open a new one.
 * @property {never} NoAnswer A write has had no answer, and may have been applied. Read the key before
 *   you repeat the write.
 * @property {never} NotWritten A store could not begin the write. Repeat it.
 * @property {never} BacklogFull Too many writes of an interactive client wait for the server. Write
 *   again when they are sent.
 * @property {never} Overloaded A Durable Object has refused the call for its load, or for the
 *   account's spending limit. Repeat it after a growing pause.
 * @property {never} RateLimited The token's `writesPerSecond` is used up. Write less often.
 * @property {never} ValueTooLarge A key or a value exceeds the token's `valueBytes`. Write less.
 * @property {never} TokenExpired A store's token has expired. Pass a function as `token`, which the
 *   client calls for a new one.
 * @property {never} NoToken The function `token` has returned something else, such as a page. Check
 *   the route that it fetches.
 * @property {never} LoggedOut `setUser` has logged the user out. Log in again.
 * @property {never} UserChanged The client has another user now. Begin the work again as that user.
 * @property {never} ProxyFailed A proxy has answered with a status of 500 or above, and a write may
 *   have been applied. Check that the server runs.
 * @property {never} ProxyRefused Something other than etcd has answered. Check the URL and the proxy.
 * @property {never} StoreRestored The store has another history now. Read again, and watch from there.
 * @property {never} StoreDeleted The store was deleted. The next write begins an empty one.
 * @property {never} LockLost The lock or the leadership is lost. Stop the work, and acquire it again.
 * @property {never} NotACounter The value of the key is not a whole number. Count with another key.
 * @property {never} CounterOverflow The sum is not a safe integer. Reset the counter.
 * @property {never} ReactionInterrupted The object was reset during a reaction. `onFailure` may skip the
 *   change.
 * @property {never} InvitationNeeded A guest needs an invitation, and has got none. Check the function
 *   `join`.
 * @property {never} JoinRefused The cluster refuses the member for another reason, which the message
 *   gives.
 * @property {never} DirectoryInUse Another client or process has the directory open. Use that client,
 *   or close it first.
 * @property {never} DirectoryNotEmpty `restoreStore` has found data. Choose a new directory, or pass
 *   `replace: true`.
 * @property {never} DirectoryLost The directory was deleted or replaced, or the browser has cleared it.
 *   Open it again.
 * @property {never} NoStorage The browser gives the page no files, or no Worker. Do what the
 *   message says, or open one member without `dir`.
 * @property {never} TabFrozen The tab that runs the members does not answer. Switch to it, or close it.
 * @property {never} StillStarting The members of a directory are still starting in another tab. Try
 *   again later.
 * @property {never} BackupInvalid The file is not a complete backup. Choose another one.
 */

/** What gRPC and members put before the text of another error. */
const WRAPPER =
  /^(rpc error: code = \w+ desc = |kvorum: (this member (is refused|has halted): )?)?(member .*? refuses it: )?/;
const DENIED = 'etcdserver: permission denied: ';

/**
 * The kinds that say that the cluster no longer has a member. Only the first lets its data go.
 *
 * @type {ErrorKind[]}
 */
export const REMOVALS = ['MemberRemoved', 'RemovedAfterRollback', 'RemovalUnverified'];

/**
 * The kind of an error that has come over a connection.
 *
 * @param {unknown} text
 * @param {number} [code]
 * @returns {ErrorKind | undefined}
 */
export function kindOfText(text, code) {
  const whole = String(text);
  return find(whole.replace(WRAPPER, ''), code) ?? find(whole, code);
}

/**
 * The kind of an HTTP response that lacks gRPC's code.
 *
 * @param {number} status
 * @param {string} [message] that of its JSON
 * @returns {ErrorKind}
 */
export function kindOfResponse(status, message) {
  if (status === 429) return 'TooManyRequests';
  return status >= 500 ? 'ProxyFailed' : (kindOfText(message) ?? 'ProxyRefused');
}

/**
 * The kind of a failure of the platform's files, or of a member's.
 *
 * @param {any} error
 * @returns {ErrorKind | undefined}
 */
export function kindOfFileError(error) {
  if (isKind(error, 'DiskFull', 'NoStorage')) return error.kind;
  const isFull = error?.name === 'QuotaExceededError' || ['ENOSPC', 'EDQUOT'].includes(error?.code);
  return isFull ? 'DiskFull' : undefined;
}

/** @param {any} error @param {ErrorKind[]} kinds */
export const isKind = (error, ...kinds) => kinds.includes(error?.kind);

/**
 * Why a store has denied a request.
 *
 * @param {string} text
 */
export const reasonOfDenial = (text) =>
  text.startsWith(DENIED) ? text.slice(DENIED.length) : undefined;

/** @param {ErrorKind | undefined} kind */
export const isRemovalKind = (kind) => isKind({ kind }, ...REMOVALS);

/**
 * The revision at which a watch was canceled as too large, or undefined for any other reason.
 *
 * @param {unknown} reason
 */
export const oversizedRevision = (reason) =>
  kindOfText(reason) === 'EventsTooLarge' ? Number(/\d+/.exec(String(reason))) : undefined;

/** @param {string} text @param {number | undefined} code */
const find = (text, code) =>
  ERROR_TEXTS.find(([, pattern, only = code]) => only === code && beginsLike(text, pattern))?.[0];

/** @param {string} text @param {string} pattern in which `*` stands for any text */
function beginsLike(text, pattern) {
  let at = 0;
  for (const [place, piece] of pattern.split('*').entries()) {
    const found = place > 0 ? text.indexOf(piece, at) : text.startsWith(piece) ? 0 : -1;
    if (found < 0) return false;
    at = found + piece.length;
  }
  return true;
}
