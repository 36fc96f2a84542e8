// Reads the variables of a cluster. wrangler.jsonc allows numbers and lists as well as text.

import { VOTERS } from '../../generated/constants.js';

/**
 * The items of a variable; none if it is not set.
 *
 * @param {unknown} value
 */
export const listOf = (value) => (String(value ?? '') ? String(value).split(',') : []);

/**
 * The names of all initial members. A number is their count, as in `open({ members })`.
 *
 * @param {{ MEMBERS?: unknown }} env
 */
export function members({ MEMBERS }) {
  if (typeof MEMBERS !== 'number') return listOf(MEMBERS || '1,2,3');
  if (!Number.isInteger(MEMBERS) || MEMBERS < 1 || MEMBERS > VOTERS) {
    throw new RangeError(
      `MEMBERS is a list of names, or a count from 1 to ${VOTERS}, and not ${MEMBERS}`,
    );
  }
  return Array.from({ length: MEMBERS }, (_, index) => `${index + 1}`);
}

/**
 * The names of the members that are objects here; the others are elsewhere, and all meet at a relay.
 *
 * @param {{ MEMBERS?: unknown, OBJECTS?: unknown }} env
 */
export const objects = (env) => (env.OBJECTS ? listOf(env.OBJECTS) : members(env));

/**
 * A size in bytes; undefined if the variable is not set.
 *
 * @param {Record<string, unknown>} env
 * @param {string} name
 */
export function bytesOf(env, name) {
  if (!env[name]) return undefined;
  const bytes = Number(env[name]);
  if (!(bytes >= 1))
    throw new RangeError(`${name} is a number of bytes, and not ${JSON.stringify(env[name])}`);
  return bytes;
}
