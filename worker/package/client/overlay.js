// The client's own writes that a `live()` view does not have from its watch yet.
//
//   call ──► pending ──► answered with a revision ──► the view has that revision ──► dropped
//               └──────► refused, or of unknown outcome ──────────────────────────► dropped
//
// The answer and the event may come in either order. A write stays until both have, so nothing flickers.

import { compare, fromBase64 } from './bytes.js';
import { concat } from './protobuf.js';

/**
 * @typedef {{ key: Uint8Array, kv: import('../index.js').KeyValue<any, any> | undefined }} Entry `kv` is missing if it cannot be decoded
 * @typedef {{ key: Uint8Array, end?: Uint8Array }} Range with full keys
 * @typedef {Range & { value?: Uint8Array, entry?: Entry, revision?: number, mayLackEvent?: boolean }} Change
 * @typedef {import('./own-writes.js').Write} Write
 *
 * @typedef {object} Scope
 * @property {import('./own-writes.js').OwnWrites} writes
 * @property {Write['request']} range that of the view, with full keys
 * @property {Uint8Array} prefix that of the view's namespace
 */

/** @param {Write['request']} request @returns {Range} */
export const rangeOf = ({ key, range_end: end }) => ({
  key: fromBase64(key),
  end: end ? fromBase64(end) : undefined,
});

/** @param {Range} range @param {Uint8Array} other */
function contains({ key, end }, other) {
  if (!end) return compare(key, other) === 0;
  return (
    compare(key, other) <= 0 && (compare(other, end) < 0 || (end.length === 1 && end[0] === 0))
  );
}

/** @param {Range} one @param {Range} other */
export const overlap = (one, other) => contains(one, other.key) || contains(other, one.key);

export class Overlay {
  #prefix;
  /** @type {Change[]} In the order of their calls. */
  #changes = [];

  /** @param {Scope} scope @param {(isCall: boolean) => void} changed */
  constructor({ writes, range, prefix }, changed) {
    const view = rangeOf(range);
    this.#prefix = prefix;
    this.stop = writes.observe(({ request, outcome }) => {
      /** @type {Change} */
      const change = rangeOf(request);
      if (request.ignore_value) return;
      if (!overlap(view, change)) return;
      if (request.value !== undefined) change.value = fromBase64(request.value);
      this.#changes.push(change);
      const confirm = (/** @type {any} */ { header, deleted }) => {
        change.revision = Number(header?.revision ?? 0);
        change.mayLackEvent = !change.value && (!Number(deleted) || Boolean(change.end));
        changed(false);
      };
      outcome.then(confirm, () => {
        this.#changes = this.#changes.filter((other) => other !== change);
        changed(false);
      });
      changed(true);
    });
  }

  /** The writes without an answer. */
  get pending() {
    return this.#changes.filter(({ revision }) => revision === undefined).length;
  }

  /**
   * Returns a function that drops the writes which are answered now. A read that begins now has them,
   * unless a restore has undone them, and then their revisions mean nothing.
   */
  beforeRead() {
    const answered = this.#changes.filter(({ revision }) => revision !== undefined);
    return () => answered.forEach((change) => (change.revision = 0));
  }

  /** Drops the writes that the view has. @param {Entry[]} entries @param {number} revision that of the view */
  prune(entries, revision) {
    /** @type {Change[]} */
    let kept = [];
    for (const change of this.#changes) {
      // A deletion that has found nothing in the view brings no event.
      const hidesNothing =
        change.mayLackEvent &&
        !kept.some(({ key, value }) => value && contains(change, key)) &&
        !entries.some((entry) => this.#covers(change, entry));
      if ((change.revision ?? Infinity) > revision && !hidesNothing) kept.push(change);
      else kept = kept.filter(({ key, end }) => end || !contains(change, key));
    }
    this.#changes = kept;
  }

  /**
   * The entries with the writes applied.
   *
   * @param {Entry[]} entries
   * @param {(kv: import('../index.js').KeyValue<Uint8Array>) => Entry['kv']} decode
   */
  over(entries, decode) {
    let shown = [...entries];
    for (const change of this.#changes) {
      if (change.end) {
        shown = shown.filter((entry) => !this.#covers(change, entry));
        continue;
      }
      const [key, { value }] = [change.key.subarray(this.#prefix.length), change];
      setEntry(shown, key, (before) => {
        const { createRevision = 0, modRevision = 0, version = 0 } = before?.kv ?? {};
        const pair = value && { key, value, createRevision, modRevision, version };
        return pair && (change.entry ??= { key, kv: decode({ ...pair, pending: true }) });
      });
    }
    return shown;
  }

  /** @param {Change} change @param {Entry} entry */
  #covers(change, { key }) {
    return contains(change, concat([this.#prefix, key]));
  }
}

/**
 * Inserts, replaces or removes the entry of a key in a sorted list.
 *
 * @param {Entry[]} entries
 * @param {Uint8Array} key
 * @param {(before: Entry | undefined) => Entry | undefined} replace
 */
export function setEntry(entries, key, replace) {
  let [from, to] = [0, entries.length];
  while (from < to) {
    const middle = (from + to) >> 1;
    if (compare(entries[middle].key, key) < 0) from = middle + 1;
    else to = middle;
  }
  const exists = from < entries.length && compare(entries[from].key, key) === 0;
  const entry = replace(exists ? entries[from] : undefined);
  entries.splice(from, exists ? 1 : 0, ...(entry ? [entry] : []));
}
