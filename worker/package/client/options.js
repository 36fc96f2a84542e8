// Checks the names of options, because a misspelt one would be ignored silently.

import { KNOWN_OPTIONS, SYNONYMS } from './known-options.js';

const ONLY_SIGNAL = ['signal'];
/** The warnings of a process. A value that is mistaken for options may have any number of names. */
const WARNINGS_MAX = 100;
/** @type {Set<string>} */
const warned = new Set();

/**
 * Throws an error for unknown options.
 *
 * @param {string} caller such as `connect`
 * @param {object} options
 * @param {string[]} known
 */
export function checkOptions(caller, options, known) {
  if (options === null || typeof options !== 'object')
    throw new TypeError(
      `the options of ${caller} must be an object, not ${JSON.stringify(options)}`,
    );
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown !== undefined) throw new TypeError(unknownOption(caller, unknown, known));
}

/**
 * Prints one warning for each unknown option. This is for functions whose first release has ignored
 * them, because programs may rely on that.
 *
 * @param {string} caller
 * @param {any} options
 * @param {string[]} [known]
 */
export function warnOfOptions(caller, options, known = KNOWN_OPTIONS[caller] ?? ONLY_SIGNAL) {
  if (!options) return;
  if (typeof options !== 'object')
    return warnOnce(
      caller,
      () => `the options of ${caller} must be an object, not a ${typeof options}`,
    );
  for (const name of Object.keys(options)) {
    if (!known.includes(name) && options[name] !== undefined)
      warnOnce(`${caller} ${name}`, () => unknownOption(caller, name, known));
  }
}

/** Warns of options for a range that are not used as they are given. @param {import('../index.js').KeysOptions} options */
export function warnOfRange({ prefix, fromKey, rangeEnd }) {
  if (typeof (prefix || fromKey) === 'string')
    warnOnce(
      'range text',
      () =>
        "prefix and fromKey are true or false, and their text is ignored: write ('users/', { prefix: true })",
    );
  if (prefix ? fromKey || rangeEnd !== undefined : fromKey && rangeEnd !== undefined)
    warnOnce('range', () => 'of prefix, fromKey and rangeEnd, only the first that is set counts');
}

/** @param {string} topic @param {() => string} text */
export function warnOnce(topic, text) {
  if (warned.has(topic) || warned.size >= WARNINGS_MAX) return;
  warned.add(topic);
  console.warn(`kvorum: ${text()}`);
}

/**
 * Names a value that is not the number that was expected, for an error.
 *
 * @param {unknown} value
 */
export function shown(value) {
  if (typeof value === 'string') return `the string ${JSON.stringify(value)}`;
  if (typeof value === 'bigint') return `the bigint ${value}`;
  if (value === null || typeof value !== 'object') return String(value);
  return Array.isArray(value) ? 'an array' : 'an object';
}

/** @param {string} caller @param {string} unknown @param {string[]} known */
function unknownOption(caller, unknown, known) {
  const problem = `${caller} has no option ${unknown}`;
  const [meant] =
    Object.entries(SYNONYMS).find(([name, other]) => known.includes(name) && other.test(unknown)) ??
    [];
  const [nearest = ''] = [...known].sort((a, b) => distance(unknown, a) - distance(unknown, b));
  if (meant || (nearest && distance(unknown, nearest) <= unknown.length / 2))
    return `${problem}; the nearest one is ${meant ?? nearest}${meant === 'ttl' ? ', in seconds from now' : ''}`;
  return `${problem}; it has ${[...new Set(known)].join(', ') || 'none'}`;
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
  if (a.startsWith(b) || b.startsWith(a)) return a === b ? 0 : 1;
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
