// A member that has joined by a user's invitation is named USER~DEVICE. That is only a label: each
// member chooses its own name.

/** @import { Member } from '../index.js' */

const SEPARATOR = '~';
/** The longest escaped user name. Together with the device name, it must fit into a file name. */
const USER_CHARS = 160;

/**
 * Escapes the characters that a file name cannot contain, and the separator.
 *
 * @param {string} user
 */
const escaped = (user) =>
  encodeURIComponent(user).replace(/[*~]|%40/g, (it) => ({ '*': '%2A', '~': '%7E' })[it] ?? '@');

/** @param {unknown} user @returns {asserts user is string} */
export function checkUser(user) {
  if (typeof user !== 'string' || user === '' || /\p{Surrogate}/u.test(user))
    throw new TypeError('a user is a text that is not empty');
  if (escaped(user).length > USER_CHARS)
    throw new RangeError(`a user has at most ${USER_CHARS} characters, counted as in a URL`);
}

/** @param {string} user @param {string} device */
export function memberName(user, device) {
  checkUser(user);
  return escaped(user) + SEPARATOR + device;
}

/**
 * The parts of a member's name.
 *
 * @param {string} name
 * @returns {{ user?: string, device: string }}
 */
export function partsOfName(name) {
  const at = name.indexOf(SEPARATOR);
  try {
    if (at > 0) return { user: decodeURIComponent(name.slice(0, at)), device: name.slice(at + 1) };
  } catch {
    // The name is not validly escaped, so it was chosen by hand, and has no user.
  }
  return { device: name };
}

/**
 * Converts a member from etcd's JSON to the form that the client returns.
 *
 * @param {any} member
 * @returns {Member}
 */
export function shownMember({ ID, name = '', peerURLs = [], clientURLs = [], isLearner, isGuest }) {
  const { user } = partsOfName(name);
  const member = { id: ID, name, peerURLs, clientURLs, isLearner: isLearner ?? false };
  return { ...member, ...(isGuest && { isGuest }), ...(isGuest && user && { user }) };
}
