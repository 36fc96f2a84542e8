// Checks the names of options, because a misspelt one would be ignored silently.

/**
 * Throws an error for unknown options.
 *
 * @param {string} caller such as `connect`
 * @param {object} options
 * @param {string[]} known
 */
export function checkOptions(caller, options, known) {
  if (options === null || typeof options !== 'object') {
    const actual = JSON.stringify(options);
    throw new TypeError(`the options of ${caller} must be an object, not ${actual}`);
  }
  const unknown = Object.keys(options).find((name) => !known.includes(name));
  if (unknown === undefined) return;
  const nearest = known.reduce((best, name) => (
    distance(unknown, name) < distance(unknown, best) ? name : best));
  throw new TypeError(`${caller} has no option ${unknown}; the nearest one is ${nearest}`);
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
