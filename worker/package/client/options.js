// Checks the names of options, because a misspelt one would be ignored silently.

/**
 * Throws an error for unknown options.
 *
 * @param {string} caller such as `connect`
 * @param {object} options
 * @param {string[]} known
 */
export function checkOptions(caller, options, known) {
  const [problem] = problems(caller, options, known);
  if (problem) throw new TypeError(problem);
}

/**
 * Prints a warning for each unknown option. This is for functions whose first release has ignored
 * them, because programs may rely on that.
 *
 * @param {string} caller
 * @param {object} options
 * @param {string[]} known
 */
export function warnOfOptions(caller, options, known) {
  for (const problem of problems(caller, options, known)) console.warn(`kvorum: ${problem}`);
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

/**
 * @param {string} caller
 * @param {object} options
 * @param {string[]} known
 */
function problems(caller, options, known) {
  if (options === null || typeof options !== 'object') {
    return [`the options of ${caller} must be an object, not ${JSON.stringify(options)}`];
  }
  return Object.keys(options)
    .filter((name) => !known.includes(name))
    .map((unknown) => {
      const nearest = known.reduce((best, name) =>
        distance(unknown, name) < distance(unknown, best) ? name : best,
      );
      return `${caller} has no option ${unknown}; the nearest one is ${nearest}`;
    });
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
