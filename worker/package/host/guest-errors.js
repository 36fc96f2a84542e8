// The errors of a guest, and the groups of error kinds by which it decides whether to join again.

import { OFFLINE } from '../client/copy.js';
import { REMOVALS, isKind, isRemovalKind } from '../client/error-kinds.js';
import { Code, EtcdError } from '../client/error.js';
import { errorOfEnded } from './starts.js';

/** @import { ErrorKind } from '../index.js' */
/** @import { Reason } from './contact.js' */

export const UNINVITED = 'kvorum: this member needs an invitation';
const REMOVED =
  'kvorum: the member has been permanently removed from the cluster. To join as a new member, open it with a new invitation, or with an empty directory';
const REMOVED_WITH_COPY =
  "kvorum: the member has been permanently removed from the cluster. That cluster was forced from one member's data or rolled back, so this directory may have newer changes. To join as a new member, delete the directory or choose another one";
const REMOVED_UNVERIFIED =
  'kvorum: the member has been permanently removed from the cluster. That cluster cannot show that it has all changes of the member, whose copy is therefore kept. To join as a new member, open it with a new invitation';
/** @type {Record<string, string>} */
const REMOVAL_TEXTS = {
  MemberRemoved: REMOVED,
  RemovedAfterRollback: REMOVED_WITH_COPY,
  RemovalUnverified: REMOVED_UNVERIFIED,
};
export const TIMED_OUT = 'etcdserver: request timed out';
export const closedError = () => new EtcdError(Code.Aborted, 'this client is closed');
export const otherUserError = () =>
  new EtcdError(
    Code.Unauthenticated,
    'kvorum: the user has changed: the member was removed before it sent this write, and has joined again as somebody else',
  );
/** @param {string} why */
export const awayError = (why) =>
  new EtcdError(Code.Unavailable, `${OFFLINE}: it was removed, and ${why}`);

/** @param {unknown} error */
export const isRemoval = (error) => isKind(error, ...REMOVALS);
/** @param {unknown} error */
export const isUninvited = (error) => isKind(error, 'InvitationNeeded');
/** @param {unknown} error */
export const isRefusal = (error) =>
  isKind(error, 'JoinRefused', 'NameTaken', 'InvitationExpired', 'ClusterReplaced');

/** @param {ErrorKind} kind one of the removals */
export const removalError = (kind) => new EtcdError(Code.Aborted, REMOVAL_TEXTS[kind], { kind });

/**
 * Converts the reason why a member has ended into an error.
 *
 * @param {string} reason
 * @param {ErrorKind} [kind]
 */
export const endError = (reason, kind) =>
  kind && isRemovalKind(kind) ? removalError(kind) : errorOfEnded(reason, kind);

/**
 * The error for a refusal. It never lets a copy go, because it may be a relay's.
 *
 * @param {Reason} reason
 */
export function refusalError(reason) {
  const kind = reason.kind ?? 'JoinRefused';
  if (isRemovalKind(kind)) return removalError('RemovalUnverified');
  const advice = kind === 'ClusterReplaced' ? '. In a page, deleteDirectory lets it join anew' : '';
  const text = `kvorum: this member is refused: ${reason.text}${advice}`;
  return new EtcdError(Code.Aborted, text, { kind });
}
