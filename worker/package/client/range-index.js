// Finds the earlier writes that a new write conflicts with, when some writes have key ranges.
//
// The index divides the key space into segments. Each has the last write that changed it, and the
// writes that have compared it since. A change merges all segments that it covers into one: it
// waits for their writes, so later writes need only wait for it.

/** @import { Access } from './footprint.js' */

/**
 * @template Write
 * @typedef {{ write: Write, previous: Comparers<Write> } | undefined} Comparers
 */

/**
 * @template Write
 * @typedef {{ key: string, changer?: Write, comparers?: Comparers<Write> }} Segment ends where the next begins
 */

/** A key that sorts after all real keys. */
const NO_END = '\uffff';

/** @template {{ accesses: Access[] }} Write */
export class RangeIndex {
  /** The number of writes that were added, including those that have ended. */
  count = 0;
  /**
   * The segments, sorted by key.
   *
   * @type {Segment<Write>[]}
   */
  #segments = [{ key: '' }];

  /**
   * Adds a write, and returns its direct predecessors: the writes that it has to wait for.
   *
   * @param {Write} write
   */
  add(write) {
    /** @type {Set<Write>} */
    const earlier = new Set();
    for (const { key, range_end: given, changes } of write.accesses) {
      const end = given === '\0' ? NO_END : given || `${key}\0`;
      if (end <= key) continue;
      const [first, after] = [this.#splitAt(key), this.#splitAt(end)];
      for (const segment of this.#segments.slice(first, after)) {
        if (segment.changer) earlier.add(segment.changer);
        if (!changes) segment.comparers = { write, previous: segment.comparers };
        else for (let link = segment.comparers; link; link = link.previous) earlier.add(link.write);
      }
      if (changes) this.#segments.splice(first, after - first, { key, changer: write });
    }
    this.count += 1;
    earlier.delete(write);
    return earlier;
  }

  /**
   * Splits the segment that contains a key, so that one begins at that key. Returns its index.
   *
   * @param {string} key
   */
  #splitAt(key) {
    const segments = this.#segments;
    let [low, high] = [0, segments.length];
    while (high - low > 1) {
      const middle = (low + high) >>> 1;
      if (segments[middle].key <= key) low = middle;
      else high = middle;
    }
    if (segments[low].key === key) return low;
    segments.splice(high, 0, { ...segments[low], key });
    return high;
  }
}
