// Starts the members of a directory so that a failure leaves none of their folders locked.

import { isRemovalKind } from '../client/error-kinds.js';
import { Code, EtcdError } from '../client/error.js';

/** @import { ErrorKind } from '../index.js' */

/**
 * @typedef {object} Member
 * @property {(message: object) => void} post
 * @property {((message: { type: string, reason?: string }) => void) | null} onmessage
 */

/** What a member says that has released its files, because its page is being left. */
export const RELEASED = { type: 'failed', reason: 'the page was left', isExpected: true };

/**
 * The first member starts alone. So of several processes one gets all folders, and not each some.
 * @param {Member[]} members
 * @param {(member: Member, place: number) => Promise<void>} begin
 */
export async function beginInDirectory(members, begin) {
  const first = begin(members[0], 0);
  /** @type {(member: Member, place: number) => Promise<void>} */
  const afterFirst = (member, place) =>
    new Promise((resolve, reject) => {
      // Its thread may fail meanwhile.
      member.onmessage = ({ reason }) => reject(new Error(reason));
      first.then(() => begin(member, place)).then(resolve, reject);
    });
  const results = await Promise.allSettled(
    members.map((member, place) => (place === 0 ? first : afterFirst(member, place))),
  );
  const failure = results.find((result) => result.status === 'rejected');
  if (!failure) return;
  await Promise.all(members.filter((_, place) => results[place].status === 'fulfilled').map(stop));
  throw failure.reason;
}

/**
 * The error for a start that has failed, or has ended in a halt.
 *
 * @param {string} reason
 * @param {ErrorKind} [kind]
 */
export function startError(reason, kind) {
  // Only a client that was open can lose its directory.
  if (!kind || kind === 'DirectoryLost') return new Error(reason);
  const code = isRemovalKind(kind) ? Code.Aborted : Code.FailedPrecondition;
  return new EtcdError(code, reason, { kind });
}

/**
 * The error of calls to members that have ended.
 *
 * @param {string} reason
 * @param {ErrorKind} [kind]
 */
export const errorOfEnded = (reason, kind = 'Aborted') =>
  new EtcdError(kind === 'DirectoryLost' ? Code.DataLoss : Code.Aborted, reason, { kind });

/** @param {Member} member */
const stop = (member) =>
  new Promise((resolve) => {
    member.onmessage = ({ type }) => ['stopped', 'failed'].includes(type) && resolve(type);
    member.post({ type: 'stop' });
  });
