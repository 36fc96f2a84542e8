// The client's own writes that a `live()` view shows before its watch has delivered them.
//
//   call ──► pending ──► answered with a revision ──► the view has that revision ──► dropped
//               └──────► refused, or of unknown outcome ──────────────────────────► dropped
//
// The answer and the event may arrive in either order. A write stays in the overlay until both have
// arrived, so that the view does not flicker.

import { toBytes } from './bytes.js';
import { decode } from './decode.js';
import { merged } from './entries.js';
import { bytesOfKey, contains, overlap } from './keys.js';

/** @import { KeyValue } from '../index.js' */
/** @import { Calls } from './calls.js' */
/** @import { Entry } from './entries.js' */
/** @import { Range } from './keys.js' */
/** @import { Write } from './write.js' */

/**
 * @typedef {Range & { number: number, value?: string | Uint8Array, entry?: Entry, revision?: number, mayLackEvent?: boolean }} Change
 */

export class Overlay {
  #prefixBytes;
  /**
   * The writes without an answer.
   *
   * @type {Map<Write, Change[]>}
   */
  #pending = new Map();
  /**
   * The changes of single keys, in the order of their calls.
   *
   * @type {Map<string, Change[]>}
   */
  #byKey = new Map();
  /**
   * The deletions of ranges.
   *
   * @type {Set<Change>}
   */
  #ranges = new Set();
  /** @type {Set<Change>} */
  #answered = new Set();

  /**
   * @param {Calls} calls
   * @param {Range} view
   * @param {(isCall: boolean) => void} changed
   */
  constructor({ session, namespace }, view, changed) {
    this.#prefixBytes = namespace.length;
    let isReady = false;
    this.stop = session.observe((write, answer) => {
      const isCall = !write.hasLeft;
      const matters = isCall ? this.#add(write, view, session) : this.#settle(write, answer);
      if (matters && isReady) changed(isCall);
    });
    isReady = true;
  }

  /** The number of writes without an answer. */
  get pending() {
    return this.#pending.size;
  }

  /**
   * Call this before a read. It returns a function that drops the writes which had been answered by
   * then, because the read includes them. Their revisions cannot decide that, since a restore may
   * have undone the writes and reset the revision.
   */
  beforeRead() {
    const answered = [...this.#answered];
    return () => answered.forEach((change) => (change.revision = 0));
  }

  /**
   * Drops the writes whose events the view has received.
   *
   * @param {Entry[]} entries
   * @param {number} revision the view's revision
   */
  prune(entries, revision) {
    for (const change of this.#answered) {
      const isCovered = (/** @type {Range} */ { key }) => contains(change, key);
      // A deletion that matched no key in the view causes no event, so drop it once it hides
      // nothing.
      const hidesNothing = () =>
        !entries.some(isCovered) &&
        ![...this.#answered].some((put) => put.value !== undefined && isCovered(put));
      if (Number(change.revision) <= revision || (change.mayLackEvent && hidesNothing()))
        this.#drop(change, true);
    }
  }

  /**
   * The entries with the writes applied.
   *
   * @param {Entry[]} entries
   * @param {(kv: KeyValue<Uint8Array>) => Entry['kv']} decodePair
   */
  over(entries, decodePair) {
    const ranges = [...this.#ranges];
    const isKept = (/** @type {Range & { number?: number }} */ { key, number = 0 }) =>
      !ranges.some((range) => range.number > number && contains(range, key));
    const newest = [...this.#byKey.values()].map((changes) => changes[changes.length - 1]);
    const kept = ranges.length > 0 ? entries.filter(isKept) : entries;
    return merged(kept, newest.filter(isKept), (change, before) => {
      if (change.value === undefined || change.entry) return change.entry;
      const { createRevision = 0, modRevision = 0, version = 0 } = before?.kv ?? {};
      const key = bytesOfKey(change.key.slice(this.#prefixBytes));
      const value = toBytes(change.value).slice();
      const kv = decodePair({ key, value, createRevision, modRevision, version, pending: true });
      return (change.entry = { key: change.key, kv });
    });
  }

  /** @param {Write} write @param {Range} view @param {{ isInteractive: boolean }} session */
  #add(write, view, { isInteractive }) {
    const { method, request } = write.call;
    const isPlain = (method === 'put' && !request.ignore_value) || method === 'delete';
    if (!isPlain && !isInteractive) return false;
    if (!write.accesses.some((one) => one.changes && overlap(view, one))) return false;
    /** @type {Change[]} */
    const changes = (isPlain ? [request] : method === 'txn' ? certainChanges(request) : [])
      .filter((part) => overlap(view, part))
      .map(({ key, range_end, value }) => ({ key, range_end, value, number: write.number }));
    for (const change of changes) {
      const others = this.#byKey.get(change.key) ?? [];
      if (change.range_end) {
        this.#ranges.add(change);
        continue;
      }
      // Insert the change in the order of the calls: the listener of another view may already have
      // made a later write.
      others.splice(others.findLastIndex(({ number }) => number <= write.number) + 1, 0, change);
      this.#byKey.set(change.key, others);
    }
    this.#pending.set(write, changes);
    return true;
  }

  /**
   * @param {Write} write
   * @param {unknown} answer undefined if the write has failed or was replaced
   */
  #settle(write, answer) {
    const [changes = [], { method }] = [this.#pending.get(write), write.call];
    const outcome = changes.length > 0 && answer && method && decode(method, answer, {});
    for (const change of changes) {
      if (!outcome) {
        this.#drop(change, false);
        continue;
      }
      change.revision = outcome.revision;
      change.mayLackEvent = change.value === undefined && (!outcome.deleted || !!change.range_end);
      this.#answered.add(change);
    }
    return this.#pending.delete(write);
  }

  /**
   * @param {Change} change
   * @param {boolean} withEarlier whether to drop the earlier changes of its key too
   */
  #drop(change, withEarlier) {
    this.#answered.delete(change);
    if (this.#ranges.delete(change)) return;
    const changes = this.#byKey.get(change.key) ?? [];
    const index = changes.indexOf(change);
    if (index >= 0) changes.splice(withEarlier ? 0 : index, withEarlier ? index + 1 : 1);
    if (changes.length === 0) this.#byKey.delete(change.key);
  }
}

/**
 * The puts and deletions of a transaction without conditions.
 *
 * @param {any} txn
 * @returns {any[]}
 */
const certainChanges = ({ compare, success = [] }) =>
  (compare?.length ? [] : success)
    .map((/** @type {any} */ op) => op.request_put ?? op.request_delete_range)
    .filter((/** @type {any} */ part) => part && !part.ignore_value);
