// The keys that a write changes and compares. They determine which other writes it conflicts with.
//
// The client does not know all keys of a lease. So each lease is treated as a key of its own: a
// revocation changes it, and a write compares it if it names the lease, or the key of its lock.

import { keyFromBase64 } from './keys.js';
import { LEAVE } from './protocol.js';

/** @import { Key, Range } from './keys.js' */

/**
 * @typedef {Range & { changes: boolean }} Access
 */

/**
 * The prefix of the pseudo key of a lease. No byte has this value, so no real key begins with it.
 */
const LEASE = '\u0100';
/** Matches the key of a lock or a candidate, which ends with its lease ID in hexadecimal. */
const LOCK_KEY = /\/([\da-f]{1,16})$/;
/** The estimated overhead of a key in a request, in addition to its own bytes and its value. */
const FIELD_BYTES = 64;

export class Footprint {
  /** @type {Access[]} */
  accesses = [];
  isWrite = false;
  hasPut = false;
  hasTtl = false;
  /** The approximate size of the request. */
  bytes = 0;
  #isJson;

  /**
   * @param {string} path
   * @param {any} request as in request.js, or as a caller has written it in JSON
   */
  constructor(path, request, isJson = false) {
    this.#isJson = isJson;
    if (path === '/v3/kv/put') this.#put(request);
    else if (path === '/v3/kv/txn') this.#txn(request);
    else if (path === '/v3/kv/deleterange' || path === '/v3/lock/unlock') this.#add(request, true);
    else if (path === LEAVE) this.#add(request, true);
    else if (path === '/v3/election/proclaim') this.#put(request?.leader);
    else if (path === '/v3/election/resign') this.#add(request?.leader, true);
    else if (path === '/v3/lease/revoke') this.#addLease(request?.ID, true);
  }

  /** @param {any} txn */
  #txn(txn) {
    for (const condition of listOf(txn?.compare)) {
      const lock = LOCK_KEY.exec(this.#add(condition, false));
      if (lock) this.#addLease(`0x${lock[1]}`, false);
    }
    for (const op of [...listOf(txn?.success), ...listOf(txn?.failure)]) {
      this.#put(op?.request_put ?? op?.requestPut);
      this.#add(op?.request_delete_range ?? op?.requestDeleteRange, true);
      const inner = op?.request_txn ?? op?.requestTxn;
      if (inner) this.#txn(inner);
    }
  }

  /** @param {any} put */
  #put(put) {
    if (!put) return;
    this.hasPut = true;
    this.hasTtl ||= !this.#isJson && put.ttl !== undefined;
    this.#add(put, true);
  }

  /**
   * Records an access to a key or a range, and returns the key.
   *
   * @param {any} part
   * @param {boolean} changes
   * @returns {Key}
   */
  #add(part, changes) {
    if (!part) return '';
    const key = this.#isJson ? keyFromBase64(part.key) : part.key;
    const end = this.#isJson
      ? keyFromBase64(part.range_end ?? part.rangeEnd ?? '')
      : part.range_end;
    this.accesses.push({ key, range_end: end, changes });
    this.isWrite ||= changes;
    this.bytes += FIELD_BYTES + key.length + (part.value?.length ?? 0);
    this.#addLease(part.lease, false);
    return key;
  }

  /** @param {any} id @param {boolean} changes */
  #addLease(id, changes) {
    if (!id || !/^(-?\d+|0x[\da-f]+)$/.test(id)) return;
    this.accesses.push({ key: LEASE + BigInt(id), range_end: undefined, changes });
    this.isWrite ||= changes;
  }
}

/** @param {unknown} field @returns {any[]} */
const listOf = (field) => (Array.isArray(field) ? field : []);
