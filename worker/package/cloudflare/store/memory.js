// Bounds the wasm memory of all stores in an isolate, which has 128 MB for wasm and JavaScript
// together.
//
// The platform ends an object without notice, and wasm memory never shrinks. So the isolate keeps a
// list of members, and *evicts* the least recently used ones: it frees them as if their objects had
// hibernated. An object that still exists starts its member again at its next event.
//
//   heap   up to 16 MiB   all members stay
//          above that     members at rest are evicted
//          above 20 MiB   also those with background work, which their alarm resumes; and of the
//                         stores with calls, one at a time runs
//
// A call of `ownStore` never waits. It may come from `blockConcurrencyWhile`, which holds back the
// timer that would end the wait.

import { currentInstance } from '../object/instances.js';
import { MemoryQueue } from './memory-queue.js';

const MIB = 1024 * 1024;
const [RESTING_BYTES, CROWDED_BYTES] = [16 * MIB, 20 * MIB];
/** The limit for the memory of all wasm instances together. */
const CEILING_BYTES = 48 * MIB;
/**
 * The estimate of a transfer's memory: the size of its instance, the number of copies of the data,
 * and the cap on their sum.
 */
const [INSTANCE_BYTES, DATA_COPIES, TRANSFER_BYTES] = [2 * MIB, 4, 8 * MIB];
/** The memory that each lease adds to a transfer, which holds a list of all leases. */
const LEASE_BYTES = 84;
/** Only one transfer above this size runs at a time. */
const LARGE_BYTES = 9 * MIB;
const TRANSFER_KINDS = /** @type {const} */ (['backup', 'restore', 'upload']);
/**
 * A busy store that shows no activity for this long is presumed to have been ended by the platform.
 */
const DEAD_MS = 30_000;
/** While the heap is crowded, only one store runs at a time. This is its time slice. */
const TURN_MS = 1000;
/** How long a call, and a transfer, wait for memory before they are refused. */
const [CALL_TIMEOUT_MS, TRANSFER_TIMEOUT_MS] = [10_000, 60_000];

/**
 * @typedef {object} Member
 * @property {object} wasm its instance
 * @property {() => 'resting' | 'resumable' | 'working' | 'needed'} state `working` has steps that
 *   no alarm would resume, and `needed` serves a page or a transfer
 * @property {() => void} abandon frees it, without any I/O
 * @property {() => void} forgetInstance drops its reference to a broken instance; its next step
 *   fails
 */

/**
 * The objects that have a member, by their IDs, the least recently used first.
 *
 * @type {Map<string, Resident>}
 */
const residents = new Map();
/**
 * The store that may run while the heap is crowded, and the start of its time slice.
 *
 * @type {{ resident: Resident, since: number } | undefined}
 */
let turn;
/** @type {Set<{ kind: string, bytes: number, resident: Resident }>} */
const transfers = new Set();
/** The largest size of the heap that was measured between two steps. */
let peakBytes = 0;

function heapBytes() {
  const bytes = currentInstance()?.heapBytes() ?? 0;
  peakBytes = Math.max(peakBytes, bytes);
  return bytes;
}

/**
 * The estimated memory of the isolate if these transfers run. It includes a reserve for one
 * transfer of each kind.
 *
 * @param {Array<{ kind: string, bytes: number }>} all
 */
function bytesWith(all) {
  let total = Math.max(peakBytes, RESTING_BYTES);
  for (const kind of TRANSFER_KINDS) {
    const bytes = all.reduce((sum, it) => sum + (it.kind === kind ? it.bytes : 0), 0);
    total += Math.max(bytes, TRANSFER_BYTES);
  }
  return total;
}

/** Accounts for the memory that one object uses in the isolate. */
export class Resident {
  #id;
  /** @type {Member | undefined} */
  #member;
  #calls = 0;
  #ownCalls = 0;
  #usedAt = 0;
  #callQueue = new MemoryQueue(CALL_TIMEOUT_MS, 'calls');

  /** @param {string} id */
  constructor(id) {
    this.#id = id;
    // Any earlier object with this ID has ended. Free its member before the new one allocates
    // memory.
    const earlier = residents.get(id);
    if (earlier) earlier.#evict();
    for (const other of transfers) if (other.resident.#id === id) transfers.delete(other);
  }

  /**
   * Registers the object's member, which has just started.
   *
   * @param {Member} member
   */
  add(member) {
    const earlier = residents.get(this.#id);
    if (earlier) earlier.#evict();
    // Members that use another instance use a broken one. Detach them, so that it can be garbage
    // collected.
    for (const other of residents.values()) {
      if (other.#member?.wasm === member.wasm) continue;
      if (other.#isDead || !other.#isAtWork) other.#evict();
      else other.#member?.forgetInstance();
    }
    this.#member = member;
    this.touch();
  }

  /**
   * Removes the object's member, which has stopped.
   *
   * @param {Member} member
   */
  remove(member) {
    if (this.#member !== member) return;
    this.#member = undefined;
    residents.delete(this.#id);
  }

  /** Whether a call of `ownStore` is in progress. */
  get hasOwnCall() {
    return this.#ownCalls > 0;
  }

  /**
   * Evicts other members as needed for a step of this store. Returns false if the step has to wait
   * for another store.
   */
  mayRun() {
    this.touch();
    this.#evictOthers('resting', RESTING_BYTES);
    this.#evictOthers('resumable', CROWDED_BYTES);
    if (heapBytes() <= CROWDED_BYTES) return true;
    if (turn?.resident === this) return true;
    if (turn && turn.resident.#isAtWork && Date.now() - turn.since < TURN_MS) return false;
    turn = { resident: this, since: Date.now() };
    return true;
  }

  /**
   * Runs a call once there is memory for it, and after the calls that wait already.
   *
   * @template T
   * @param {() => Promise<T>} call
   */
  async use(call) {
    const admitted = this.#callQueue.enter(() => this.mayRun());
    if (admitted) await admitted;
    return this.hold(call);
  }

  /**
   * Runs a call of `ownStore`. It evicts other members as needed, but never waits.
   *
   * @template T
   * @param {() => Promise<T>} call
   */
  async useAsOwner(call) {
    this.mayRun();
    this.#ownCalls += 1;
    try {
      return await this.hold(call);
    } finally {
      this.#ownCalls -= 1;
    }
  }

  /**
   * Runs a call without waiting for memory. The member is not evicted meanwhile.
   *
   * @template T
   * @param {() => Promise<T>} call
   */
  async hold(call) {
    this.#calls += 1;
    try {
      return await call();
    } finally {
      this.#calls -= 1;
    }
  }

  /**
   * Waits until there is memory for a transfer, which has wasm instances of its own. Returns a
   * function that releases the memory. One transfer of each kind may always run, because a restore
   * may be reading a backup. The uploads of a store run one after the other, and so share their
   * memory.
   *
   * @param {typeof TRANSFER_KINDS[number]} kind
   * @param {number} dataBytes the most that it transfers
   * @param {number} leases
   */
  async beginTransfer(kind, dataBytes, leases) {
    const bytes =
      Math.min(INSTANCE_BYTES + DATA_COPIES * dataBytes, TRANSFER_BYTES) + leases * LEASE_BYTES;
    const transfer = { kind, bytes, resident: this };
    const begin = () => {
      this.touch();
      for (const other of transfers) if (other.resident.#isDead) transfers.delete(other);
      const alike = [...transfers].filter((other) => other.kind === kind);
      if (kind === 'upload' && alike.some((other) => other.resident === this)) return true;
      if (bytes > LARGE_BYTES && [...transfers].some((it) => it.bytes > LARGE_BYTES)) return false;
      const fits = alike.length === 0 || bytesWith([...transfers, transfer]) <= CEILING_BYTES;
      if (fits) transfers.add(transfer);
      return fits;
    };
    // Each transfer has its own queue, because a restore may wait for a backup of the same store.
    await new MemoryQueue(TRANSFER_TIMEOUT_MS, 'backups, restores and uploads').enter(begin);
    return () => void transfers.delete(transfer);
  }

  get #isAtWork() {
    return this.#calls > 0 || this.#member?.state() === 'working';
  }

  get #isDead() {
    return Date.now() - this.#usedAt > DEAD_MS;
  }

  /** Records that the object is alive, and makes it the most recently used. */
  touch() {
    this.#usedAt = Date.now();
    if (!this.#member) return;
    residents.delete(this.#id);
    residents.set(this.#id, this);
  }

  /** @param {'resting' | 'resumable'} state @param {number} limit */
  #evictOthers(state, limit) {
    for (const other of residents.values()) {
      if (heapBytes() <= limit) return;
      if (other === this) continue;
      if (other.#isDead || (other.#calls === 0 && other.#member?.state() === state)) other.#evict();
    }
  }

  #evict() {
    const member = this.#member;
    if (!member) return;
    this.remove(member);
    member.abandon();
  }
}
