// Checks options, because one that is misspelt or has the wrong type would otherwise be ignored
// silently.

import { KNOWN_OPTIONS, SYNONYMS } from './known-options.js';
import { hasFields, tagOf } from './option-types.js';

/** @import { KeysOptions } from '../index.js' */
/** @import { OptionType } from './option-types.js' */

/** @typedef {Record<string, OptionType>} OptionTypes by the names of the options */

/**
 * Throws for an option that is unknown, or has the wrong type. One that is undefined counts as absent,
 * unless it protects data. Returns the options as a plain object, which has the inherited ones too.
 *
 * @template {object} Options
 * @param {string} caller such as `connect`
 * @param {Options} given
 * @param {OptionTypes} [types]
 * @returns {Options}
 */
export function checkOptions(caller, given, types = KNOWN_OPTIONS[caller]) {
  const options = plainOptions(caller, given, types);
  for (const name of Object.keys(options)) {
    const value = options[name];
    if (value === undefined) {
      const without = types[name]?.without;
      if (!without) continue;
      throw new TypeError(
        `in ${caller}, ${name} is undefined, as a variable is that was not set: give it a value, or leave it out ${without}`,
      );
    }
    if (!Object.hasOwn(types, name)) throw unknownOption(caller, name, types);
    if (!types[name].has(value)) throw wrongType(`in ${caller}, ${name}`, value, types[name]);
  }
  return options;
}

/**
 * Returns options as a plain object, which has the inherited ones too, without checking them.
 *
 * @param {string} caller
 * @param {object} given
 * @param {OptionTypes} types
 * @returns {any}
 */
export function plainOptions(caller, given, types) {
  const isPlain = given && Object.getPrototypeOf(given) === Object.prototype;
  return isPlain ? given : withInherited(caller, given, types);
}

/**
 * Throws if an argument has another type.
 *
 * @param {string} what
 * @param {unknown} value
 * @param {OptionTypes[string]} type
 */
export function checkArgument(what, value, type) {
  if (!type.has(value)) throw wrongType(what, value, type);
}

/**
 * Throws if the options select a range in more than one way.
 *
 * @param {KeysOptions} options
 */
export function checkRange({ prefix, fromKey, rangeEnd }) {
  if (prefix ? fromKey || rangeEnd !== undefined : fromKey && rangeEnd !== undefined)
    throw new TypeError('give only one of prefix, fromKey and rangeEnd');
}

/**
 * Copies the options of an instance of a class.
 *
 * @param {string} caller
 * @param {any} given
 * @param {OptionTypes} types
 */
function withInherited(caller, given, types) {
  if (!hasFields(given))
    throw new TypeError(`the options of ${caller} must be an object, not ${shown(given)}`);
  const options = { ...given };
  for (const name of hiddenNames(given)) {
    const value = given[name];
    const isMethod = typeof value === 'function';
    // Ignore the other methods of a class, unless one looks like a misspelt option.
    if (isMethod && !Object.hasOwn(types, name) && !isMisspelt(name, given, types)) continue;
    options[name] = isMethod ? value.bind(given) : value;
  }
  return options;
}

/**
 * Yields the names that a spread would not copy: inherited and non-enumerable ones, except those of
 * `Object.prototype`.
 *
 * @param {object} object
 */
function* hiddenNames(object) {
  const isHidden = (/** @type {string} */ name) =>
    !(name in Object.prototype) && !Object.prototype.propertyIsEnumerable.call(object, name);
  for (let base = object; base; base = Object.getPrototypeOf(base))
    yield* Object.getOwnPropertyNames(base).filter(isHidden);
}

/** @param {string} name @param {object} given @param {OptionTypes} types */
const isMisspelt = (name, given, types) =>
  Object.keys(types).some(
    (known) => !(known in given) && (editDistance(name, known) <= 1 || SYNONYMS[known]?.test(name)),
  );

/**
 * Describes an unexpected value for an error message.
 *
 * @param {unknown} value
 */
export function shown(value) {
  if (typeof value === 'string') return `the string ${JSON.stringify(value)}`;
  if (typeof value === 'bigint') return `the bigint ${value}`;
  if (typeof value === 'function') return 'a function';
  if (value === null || typeof value !== 'object') return String(value);
  if (Array.isArray(value)) return 'an array';
  return hasFields(value) ? 'an object' : `an object of the type ${tagOf(value)}`;
}

/** @param {string} what @param {unknown} value @param {OptionTypes[string]} type */
function wrongType(what, value, type) {
  // Do not quote a number that was given instead of a text, because it may be a password.
  const given = typeof value === 'number' && type.has('') ? 'a number' : shown(value);
  return new TypeError(`${what} is ${type.name}, and not ${given}`);
}

/** @param {string} caller @param {string} unknown @param {OptionTypes} types */
const unknownOption = (caller, unknown, types) =>
  new TypeError(`${caller} has no option ${unknown}; ${advice(unknown, Object.keys(types))}`);

/** @param {string} unknown @param {string[]} known */
function advice(unknown, known) {
  const [meant] =
    Object.entries(SYNONYMS).find(([name, other]) => known.includes(name) && other.test(unknown)) ??
    [];
  const [nearest = ''] = [...known].sort((a, b) => distance(unknown, a) - distance(unknown, b));
  if (meant || (nearest && distance(unknown, nearest) <= unknown.length / 2))
    return `the nearest one is ${meant ?? nearest}${meant === 'ttl' ? ', in seconds from now' : ''}`;
  return `it has ${known.join(', ') || 'none'}`;
}

/**
 * The edit distance of two names. If one is a prefix of the other, they count as close, regardless
 * of their lengths: `username` suggests `user`.
 *
 * @param {string} one
 * @param {string} other
 */
function distance(one, other) {
  const [a, b] = [one.toLowerCase(), other.toLowerCase()];
  return a !== b && (a.startsWith(b) || b.startsWith(a)) ? 1 : editDistance(a, b);
}

/**
 * The number of letters to add, drop or replace to turn one name into the other, ignoring case.
 *
 * @param {string} one
 * @param {string} other
 */
function editDistance(one, other) {
  const [a, b] = [one.toLowerCase(), other.toLowerCase()];
  let row = Array.from({ length: b.length + 1 }, (_, index) => index);
  for (let i = 1; i <= a.length; i += 1) {
    const next = [i];
    for (let j = 1; j <= b.length; j += 1) {
      const changed = row[j - 1] + (a[i - 1] === b[j - 1] ? 0 : 1);
      next.push(Math.min(changed, row[j] + 1, next[j - 1] + 1));
    }
    row = next;
  }
  return row[b.length];
}
