// The members of a cluster by user.

import { Code, EtcdError } from '../../client/error.js';
import { checkUser, partsOfName, shownMember } from '../../client/member-names.js';
import { optionType } from '../../client/option-types.js';
import { checkOptions } from '../../client/options.js';
import { repeat } from '../../client/repeat.js';
import { REAL_TIME } from '../../client/time.js';
import { askAnyObject } from './guests.js';
import { objects } from './variables.js';

/** @import { Call } from '../../client/invitation.js' */
/** @import { Member } from '../../index.js' */
/** @import { Env } from './index.js' */

const NAMES = optionType(
  'a list of names',
  (value) => Array.isArray(value) && value.every((name) => typeof name === 'string'),
);

/** @type {typeof import('./index.js').users} */
export async function users(env) {
  const byUser = new Map();
  for (const { id, name, isGuest, user = null } of await membersOf(env))
    if (isGuest) byUser.set(user, [...(byUser.get(user) ?? []), { id, name }]);
  return byUser;
}

/** @param {Env} env @param {string | null} user @param {{ keep?: string[] }} [options] */
export async function removeUser(env, user, options = {}) {
  const { keep = [] } = checkOptions('removeUser', options, { keep: NAMES });
  if (user !== null) checkUser(user);
  const { members } = await askAnyObject(env, (stub, name) => stub.kvorumRemoveUser(name, user));
  if (user !== null) await checkNoneUnlabelled(env, user, keep);
  return members.map((/** @type {any} */ { ID: id, name }) => ({ id, name }));
}

/**
 * Servers and the web UI take a user's invitation without its label, and the cluster does not record by
 * which invitation a member has come.
 *
 * @param {any} env
 * @param {string} user
 * @param {string[]} keep
 */
async function checkNoneUnlabelled(env, user, keep) {
  const known = [...objects(env), ...keep];
  const unknown = (await membersOf(env)).filter(
    (it) => it.name && !it.user && !known.includes(it.name),
  );
  if (unknown.length === 0) return;
  throw new EtcdError(
    Code.FailedPrecondition,
    `kvorum: the guests with the label ${JSON.stringify(user)} are removed, but these members have no label, and may be ` +
      `that user's too: ${JSON.stringify(unknown.map(({ name }) => name))}. Remove such guests with removeUser(env, null), ` +
      'and servers with `member remove`, or name them in the option keep',
  );
}

/** @param {any} env @returns {Promise<Member[]>} */
async function membersOf(env) {
  const { members } = await askAnyObject(env, (stub, name) => stub.kvorumMembers(name));
  return members.map(shownMember);
}

/**
 * For an object: the members and the open invitations.
 *
 * @param {Call} call
 */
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
