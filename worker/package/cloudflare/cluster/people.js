// The members of a cluster by user.

import { Code } from '../../client/error.js';
import { checkUser, partsOfName, shownMember } from '../../client/member-names.js';
import { repeat } from '../../client/repeat.js';
import { REAL_TIME } from '../../client/time.js';
import { askAnyObject } from './guests.js';

/** @typedef {import('../../client/invitation.js').Call} Call */

/** @type {typeof import('./index.js').users} */
export async function users(env) {
  const { members } = await askAnyObject(env, (stub, name) => stub.kvorumMembers(name));
  const byUser = new Map();
  for (const { id, name, isGuest, user = null } of members.map(shownMember))
    if (isGuest) byUser.set(user, [...(byUser.get(user) ?? []), { id, name }]);
  return byUser;
}

/** @type {typeof import('./index.js').removeUser} */
export async function removeUser(env, user) {
  if (user !== null) checkUser(user);
  const { members } = await askAnyObject(env, (stub, name) => stub.kvorumRemoveUser(name, user));
  return members.map((/** @type {any} */ { ID: id, name }) => ({ id, name }));
}

/** For an object: the members and the open invitations. @param {Call} call */
export const listMembers = (call) => call('cluster/member/list', { linearizable: true });

/**
 * For an object: revokes all invitations, and removes a user's members. Returns those.
 *
 * @param {Call} call
 * @param {string | null} user
 */
export async function removeMembersOf(call, user) {
  /** @type {object[]} */
  const removed = [];
  const remove = (/** @type {string} */ ID) =>
    repeat(() => call('cluster/member/remove', { ID }), REAL_TIME).catch((error) => {
      if (error.code !== Code.NotFound) throw error;
    });
  // A device may join by an invitation before that is revoked, and a member knows all that are open.
  for (let hasRemoved = true; hasRemoved;) {
    const { invitations = [] } = await listMembers(call);
    for (const { ID } of invitations) await remove(ID);
    const { members } = await listMembers(call);
    const own = members.filter(
      (/** @type {any} */ { isGuest, name = '' }) =>
        isGuest && (partsOfName(name).user ?? null) === user,
    );
    for (const { ID } of own) await remove(ID);
    removed.push(...own);
    hasRemoved = own.length > 0;
  }
  return { members: removed };
}
