// The sorted list of a `live()` view.

/** @import { KeyValue } from '../index.js' */
/** @import { Key } from './keys.js' */

/**
 * @typedef {object} Entry
 * @property {Key} key the full key as bytes, since keys that are not UTF-8 may
 *   decode to the same text
 * @property {KeyValue<any, any> | undefined} kv missing if it cannot be
 *   decoded
 */

/**
 * Applies changes to a list in one pass, and returns the new list. Of the changes of one key, only the
 * last counts.
 *
 * @template {{ key: string }} Change
 * @param {Entry[]} entries
 * @param {Change[]} changes is sorted in place
 * @param {(change: Change, before: Entry | undefined) => Entry | undefined} apply
 */
export function merged(entries, changes, apply) {
  if (changes.length === 0) return entries;
  changes.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
  const result = [];
  let at = 0;
  for (const [index, change] of changes.entries()) {
    if (changes[index + 1]?.key === change.key) continue;
    for (const end = search(entries, change.key, at); at < end; at += 1) result.push(entries[at]);
    const entry = apply(change, entries[at]?.key === change.key ? entries[at++] : undefined);
    if (entry) result.push(entry);
  }
  return result.concat(entries.slice(at));
}

/**
 * The index of the first entry that is not below a key.
 *
 * @param {Entry[]} entries
 * @param {string} key
 * @param {number} start
 */
function search(entries, key, start) {
  if (entries[start]?.key === key) return start;
  let [from, to] = [start, entries.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if (entries[middle].key < key) from = middle + 1;
    else to = middle;
  }
  return from;
}
