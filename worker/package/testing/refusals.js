// Turns the reason for which the rules refuse a fault into an error, with advice in JavaScript's terms.

import { Code, EtcdError } from '../client/error.js';

/** @import { Task } from '../generated/kvorum_faults.js' */
/** @import { Members } from './members.js' */

/**
 * What a member cannot do, by the name of the fault.
 *
 * @type {Record<string, string>}
 */
const ACTIONS = {
  restart: 'start again',
  freeze: 'be frozen',
  'drop-connections': 'drop connections',
};

/**
 * @param {Task} task
 * @param {string} fault its name
 * @param {Members} members
 */
export function refusal({ name: kind, words: [subject, detail], text, code }, fault, members) {
  const [states, action] = [members.describe(), ACTIONS[fault] ?? fault];
  const index = members.all.findIndex(({ name }) => name === subject);
  switch (kind === 'isDown' && members.rules.isRemoved(index) ? 'wasRemoved' : kind) {
    case 'wasRemoved':
      return new Error(
        `${subject} was removed from the cluster, and cannot ${action}: choose another member`,
      );
    case 'isDown':
      return new Error(`${subject} is down, and cannot ${action}: restart it first`);
    case 'isFrozen':
      return new Error(`${subject} is frozen already: thaw it first`);
    case 'notFrozen':
      return new Error(`${subject} is not frozen: pass the name that freeze() has returned`);
    case 'noFollower':
      return new Error(`no follower is left (${states}): name a member, or call recover() first`);
    case 'noMajority':
      return new Error(
        `there is no leader, because no majority is connected (${states}): call recover() first`,
      );
    case 'noAgreement':
      return new Error(`waited ${subject} s in vain for a leader (${states}): ${HEAL}`);
    case 'call':
      if (code !== Code.Unavailable) return new EtcdError(code, subject);
      return new EtcdError(
        code,
        `waited in vain for ${fault}: ${subject} (${states}): it may still happen; ${HEAL}`,
      );
    case 'oneSided':
      return new RangeError('a split needs members on both sides, and this one has all on one');
    case 'noLease':
      return new EtcdError(
        Code.NotFound,
        `lease ${decimal(subject)} cannot expire: it does not exist, or has ended already`,
      );
    case 'twoLeases':
      return new RangeError(
        `${subject} is the id of one lease in decimal, and of another in hexadecimal: write ${detail}`,
      );
    case 'tooManyLostAnswers':
      return new RangeError(
        `${subject} answers wait to be lost already: write their keys, or call recover()`,
      );
    case 'noClient':
      return new RangeError(`no client has the name ${subject}: call endpointsFor() first`);
    case 'invalid':
      return fault === 'expire-lease' ? noLeaseId(text) : new RangeError(text);
    default:
      return new Error(text);
  }
}

/** @param {string} reason */
export const noLeaseId = (reason) =>
  new TypeError(
    `expireLease takes a lease, or its id as a bigint or a decimal or hexadecimal string: ${reason}`,
  );

/**
 * The id of a lease as a program prints it, if the rules have got it with 0x.
 *
 * @param {string} word
 */
const decimal = (word) =>
  word.replace(/^0x(-?)([\da-f]+)$/, (_, sign, digits) => sign + BigInt(`0x${digits}`));

const HEAL = 'if the links are too slow, call heal()';
