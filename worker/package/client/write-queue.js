// The order of a client's writes. A write is sent once each earlier one that conflicts with it has
// ended, or is ahead of it in the same *lane*: a path on which requests do not overtake each other.
//
// Each key has a chain of the writes that change it, and the set of those that only compare it. A
// write looks only at its predecessor in a chain, which has itself waited for all before it. Ranges
// have no chains: while a write with a range is pending, range-index.js finds the predecessors of
// each write.

import { overlap } from './keys.js';
import { RangeIndex } from './range-index.js';

/** @import { Access } from './footprint.js' */

/**
 * @typedef {{ entry: QueueEntry, previous: Link | undefined }} Link
 * @typedef {{ key: string, claims: number, last?: Link, comparers?: Set<QueueEntry> }} Slot
 * @typedef {{ slot: Slot, changes: boolean } & Link} Claim
 */

/** The index is rebuilt once its ended writes outnumber the pending ones by this many. */
const STALE_WRITES = 64;

export class QueueEntry {
  number = 0;
  /**
   * The lane in which the write is in flight, if any.
   *
   * @type {string | undefined}
   */
  lane;
  hasLeft = false;
  /**
   * Whether this write may overtake a write with `conflictsWithAll`, provided that their keys do
   * not conflict.
   */
  passesBacklog = false;
  /** @type {Claim[]} */
  claims = [];
  /**
   * The write's predecessors in the index of ranges.
   *
   * @type {Set<QueueEntry> | undefined}
   */
  follows;
  /**
   * The callbacks of the writes that wait for this one to be sent, or to end.
   *
   * @type {Set<() => void> | undefined}
   */
  waiters;

  /** @param {Access[]} accesses @param {boolean} conflictsWithAll */
  constructor(accesses, conflictsWithAll) {
    this.accesses = accesses;
    this.conflictsWithAll = conflictsWithAll;
  }

  wakeWaiters() {
    if (this.waiters) for (const wake of this.waiters) wake();
  }
}

/** @template {QueueEntry} Write */
export class WriteQueue {
  /**
   * The pending writes, in the order of their calls.
   *
   * @type {Set<Write>}
   */
  pending = new Set();
  /**
   * The pending writes that have a key range.
   *
   * @type {Set<Write>}
   */
  #ranged = new Set();
  /** @type {Map<string, Slot>} */
  #slots = new Map();
  /**
   * A slot that stands for all keys. A write with `conflictsWithAll` changes it, and every other
   * write compares it, so that the two kinds conflict.
   *
   * @type {Slot}
   */
  #all = { key: '', claims: Infinity };
  /** @type {RangeIndex<QueueEntry> | undefined} */
  #index;
  #count = 0;

  /** @param {Write} write */
  enter(write) {
    write.number = ++this.#count;
    this.pending.add(write);
    claim(write, this.#all, write.conflictsWithAll);
    for (const { key, range_end: end, changes } of write.accesses) {
      if (end) {
        this.#ranged.add(write);
        continue;
      }
      let slot = this.#slots.get(key);
      if (!slot) this.#slots.set(key, (slot = { key, claims: 0 }));
      if (slot.last?.entry !== write) claim(write, slot, changes);
    }
    this.#addToIndex(write);
  }

  /** @param {Write} write */
  leave(write) {
    write.hasLeft = true;
    this.pending.delete(write);
    this.#ranged.delete(write);
    skipEnded(write);
    if (this.pending.size === 0) this.#index = undefined;
    for (const own of write.claims) {
      own.previous = pendingFrom(own.previous);
      own.slot.comparers?.delete(write);
      if (--own.slot.claims === 0) this.#slots.delete(own.slot.key);
    }
    write.wakeWaiters();
  }

  /**
   * Returns an earlier write that this one has to wait for before it can be sent in `lane`.
   *
   * @param {Write} write
   * @param {string | undefined} lane
   */
  blockerOf(write, lane) {
    if (this.pending.size === 1) return undefined;
    const blocks = (/** @type {QueueEntry} */ other) => !lane || other.lane !== lane;
    // The first claim of each write is the one on `#all`.
    const claims = write.conflictsWithAll
      ? write.claims.slice(0, 1)
      : write.claims.slice(Number(write.passesBacklog));
    for (const own of claims) {
      const blocker = lastInSlot(own, blocks);
      if (blocker) return /** @type {Write} */ (blocker);
    }
    return write.conflictsWithAll
      ? undefined
      : /** @type {Write | undefined} */ (lastByRange(write, blocks));
  }

  /**
   * The last write before this put that changes or compares its key.
   *
   * @param {Write} put
   */
  predecessorOf(put) {
    const [, { previous, slot }] = put.claims;
    const candidates = [
      pendingFrom(previous)?.entry,
      lastBefore(put, slot.comparers, () => true),
      lastByRange(put, () => true),
    ];
    const [last] = candidates.sort((a, b) => Number(b?.number) - Number(a?.number));
    return /** @type {Write | undefined} */ (last);
  }

  /** @param {Write} write the newest */
  #addToIndex(write) {
    const isStale = this.#index && this.#index.count > 2 * this.pending.size + STALE_WRITES;
    if (this.#index && !isStale) {
      write.follows = this.#index.add(write);
      return;
    }
    this.#index = this.#ranged.size > 0 ? new RangeIndex() : undefined;
    if (this.#index) for (const each of this.pending) each.follows = this.#index.add(each);
  }
}

/** @param {QueueEntry} entry @param {(other: QueueEntry) => boolean} counts */
function lastByRange(entry, counts) {
  let last;
  for (const other of skipEnded(entry)) {
    if (other.number > (last?.number ?? 0) && counts(other) && conflict(entry, other)) last = other;
  }
  return last;
}

/**
 * Replaces each predecessor that has ended by its own predecessors, and returns the resulting set.
 *
 * @param {QueueEntry} entry
 */
function skipEnded({ follows }) {
  if (!follows) return [];
  // Iterating over a set also visits the entries that the loop adds.
  for (const other of follows)
    if (other.hasLeft) other.follows?.forEach((next) => follows.add(next));
  for (const other of follows) if (other.hasLeft) follows.delete(other);
  return follows;
}

/** @param {QueueEntry} entry @param {Slot} slot @param {boolean} changes */
function claim(entry, slot, changes) {
  const own = { entry, slot, changes, previous: pendingFrom(slot.last) };
  entry.claims.push(own);
  slot.claims += 1;
  slot.last = changes ? own : own.previous;
  if (!changes) (slot.comparers ??= new Set()).add(entry);
}

/** @param {Claim} own @param {(other: QueueEntry) => boolean} counts */
function lastInSlot(own, counts) {
  own.previous = pendingFrom(own.previous);
  if (own.previous && counts(own.previous.entry)) return own.previous.entry;
  return own.changes ? lastBefore(own.entry, own.slot.comparers, counts) : undefined;
}

/**
 * Follows a chain backwards from `link`, and returns the first link whose write is still pending.
 *
 * @param {Link | undefined} link
 */
function pendingFrom(link) {
  let found = link;
  while (found?.entry.hasLeft) found = found.previous;
  return found;
}

/**
 * @template {QueueEntry} P
 * @param {QueueEntry} entry
 * @param {Set<P> | undefined} others
 * @param {(other: P) => boolean} counts
 */
function lastBefore({ number }, others, counts) {
  let last;
  for (const other of others ?? []) {
    if (other.number >= number) break;
    if (counts(other)) last = other;
  }
  return last;
}

/** @param {QueueEntry} one @param {QueueEntry} other */
const conflict = (one, other) =>
  one.accesses.some((a) => other.accesses.some((b) => (a.changes || b.changes) && overlap(a, b)));
