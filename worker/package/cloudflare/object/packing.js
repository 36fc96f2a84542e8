// Compresses one page of a file, in the manner of LZ4. The pages of small rows shrink to half,
// because their keys repeat. The platform's own compression is asynchronous, and a file is not.
//
//   sequence   counts, 1 B │ more literals │ literals │ distance, 1 or 2 B │ more of the match
//
// The high half of `counts` is the number of literals, and the low half the length of the match minus
// 3. A half of 15 goes on in a number. A number takes two bytes from 128 on, the high one first and
// with its top bit set. The last sequence ends after its literals.
//
// A leaf of redb begins with the number of its entries, and two offsets for each. These are replaced by
// their differences, which repeat. Any other page that begins alike is unpacked correctly, too.

export const PAGE_BYTES = 4096;

/** The first byte of a leaf of redb. */
const LEAF = 1;
const MIN_MATCH = 3;
const HALF_MAX = 15;
const HASH_BITS = 12;
/** After each run of this many literals, the search takes longer strides. */
const STRIDE_LITERALS = 32;

/** For each hash of three bytes, the position after the one where they were last seen. */
const seen = new Uint16Array(2 ** HASH_BITS);
const input = new Uint8Array(PAGE_BYTES);
const inputWords = new DataView(input.buffer);
const output = new Uint8Array(2 * PAGE_BYTES);

/**
 * Returns the packed form of at most a page, or nothing if that saves less than an eighth.
 *
 * @param {Uint8Array} original
 */
export function pack(original) {
  const page = input.subarray(0, original.length);
  page.set(original);
  for (let word = offsetCount(page); word > 1; word -= 1) addWord(inputWords, word, -1);
  seen.fill(0);
  let at = 0;
  let literalsAt = 0;
  let length = 0;
  let lastDistance = 1;
  while (at + MIN_MATCH <= page.length) {
    const bytes = page[at] | (page[at + 1] << 8) | (page[at + 2] << 16);
    const hash = Math.imul(bytes, 0x9e3779b1) >>> (32 - HASH_BITS);
    let distance = at + 1 - seen[hash];
    seen[hash] = at + 1;
    let match = matchAt(page, at, distance);
    // Rows of one size repeat at one distance.
    const again = matchAt(page, at, lastDistance);
    if (again >= match) {
      match = again;
      distance = lastDistance;
    }
    if (match < MIN_MATCH) {
      at += 1 + Math.floor((at - literalsAt) / STRIDE_LITERALS);
      continue;
    }
    const rest = match - MIN_MATCH;
    length = writeNumber(writeLiterals(length, page, literalsAt, at, rest), distance);
    if (rest >= HALF_MAX) length = writeNumber(length, rest - HALF_MAX);
    at += match;
    literalsAt = at;
    lastDistance = distance;
  }
  length = writeLiterals(length, page, literalsAt, page.length, 0);
  return length < (page.length * 7) / 8 ? output.slice(0, length) : undefined;
}

/**
 * Returns the whole page, with the zeros at its end.
 *
 * @param {Uint8Array} packed
 */
export function unpack(packed) {
  const page = new Uint8Array(PAGE_BYTES);
  let [at, length] = [0, 0];
  const number = () => {
    const first = packed[at++];
    return first < 128 ? first : ((first - 128) << 8) | packed[at++];
  };
  const count = (/** @type {number} */ half) => (half < HALF_MAX ? half : half + number());
  while (at < packed.length) {
    const counts = packed[at++];
    for (let left = count(counts >> 4); left > 0; left -= 1) page[length++] = packed[at++];
    if (at >= packed.length) break;
    let from = length - number();
    for (let left = count(counts & HALF_MAX) + MIN_MATCH; left > 0; left -= 1)
      page[length++] = page[from++];
  }
  const [words, last] = [new DataView(page.buffer), offsetCount(page.subarray(0, length))];
  for (let word = 2; word <= last; word += 1) addWord(words, word, 1);
  return page;
}

/**
 * The number of offsets after the first word, if the page looks like a leaf.
 *
 * @param {Uint8Array} page
 */
function offsetCount(page) {
  if (page[0] !== LEAF || page.length < 4) return 0;
  return Math.min(2 * (page[2] | (page[3] << 8)), Math.floor(page.length / 4) - 1);
}

/**
 * Adds the word before this one, or subtracts it.
 *
 * @param {DataView} words
 * @param {number} word
 * @param {1 | -1} sign
 */
function addWord(words, word, sign) {
  const sum = words.getInt32(4 * word, true) + sign * words.getInt32(4 * word - 4, true);
  words.setInt32(4 * word, sum, true);
}

/** @param {Uint8Array} page @param {number} at @param {number} distance */
function matchAt(page, at, distance) {
  if (distance > at) return 0;
  let end = at;
  while (end < page.length && page[end] === page[end - distance]) end += 1;
  return end - at;
}

/**
 * Begins a sequence at `at` in the output, and returns the position after its literals.
 *
 * @param {number} at
 * @param {Uint8Array} page
 * @param {number} from
 * @param {number} to
 * @param {number} rest the length of its match beyond the least
 */
function writeLiterals(at, page, from, to, rest) {
  output[at] = (Math.min(to - from, HALF_MAX) << 4) | Math.min(rest, HALF_MAX);
  let end = to - from < HALF_MAX ? at + 1 : writeNumber(at + 1, to - from - HALF_MAX);
  for (let index = from; index < to; index += 1) output[end++] = page[index];
  return end;
}

/** @param {number} at @param {number} number */
function writeNumber(at, number) {
  if (number >= 128) output[at] = 128 | (number >> 8);
  const last = number < 128 ? at : at + 1;
  output[last] = number;
  return last + 1;
}
