// Caches the answers to recent writes by HTTP, so that a request which arrives twice is applied
// once. client/request-id.js explains how that happens. The cache is in memory. For `increment` and
// `take`, where a second run would count twice or lose a value, a stored receipt also survives a
// restart.

import { INCREMENT } from '../../client/counter.js';
import { KeptAnswers, checksum } from '../../http/repeats.js';
import { parseRequest } from './calls.js';

/** @import { Answer, Caller } from './calls.js' */
/** @import { Receipts } from './receipts.js' */

/** The cache is global, so that its limits apply to all stores of an isolate together. */
const kept = new KeptAnswers();

/**
 * Whether a request is that of `increment` or `take`.
 *
 * @param {string} body
 */
function needsReceipt(body) {
  const request = parseRequest(body);
  return INCREMENT in request || (request.prev_kv === true && !('value' in request));
}

/** Deduplicates the writes of one running store. */
export class Answered {
  /** @type {Map<string, Promise<Answer>>} */
  #pending = new Map();
  #receipts;
  #storage;

  /** @param {Receipts} receipts @param {ObjectState['storage']} storage */
  constructor(receipts, storage) {
    this.#storage = storage;
    this.#receipts = receipts;
  }

  /**
   * Runs a call, unless this caller has made it before.
   *
   * @param {Caller} caller
   * @param {{ id: string, path: string, request: string }} write
   * @param {() => Promise<Answer>} call
   */
  async once(caller, { id, path, request }, call) {
    const { store, access, prefix, readPrefix, user } = caller;
    const callersId = JSON.stringify([id, store, access, prefix, readPrefix, user]);
    const sum = checksum(path + request);
    const name = callersId + sum;
    const known = kept.get(name) ?? this.#pending.get(name);
    if (known) return known;
    const answer =
      needsReceipt(request) && this.#receipts.hasSpareRows
        ? this.#withReceipt(caller, callersId, sum, call)
        : call();
    this.#pending.set(name, answer);
    try {
      const given = await answer;
      // Cache the answer only once the write is durable, because the cache outlives an object whose
      // commit fails.
      await this.#storage.sync();
      kept.keep(name, given);
      return given;
    } finally {
      this.#pending.delete(name);
    }
  }

  /**
   * Runs a write with a stored receipt. There is one receipt for each ID, and it includes the
   * checksum of its request. A different request with the same ID runs without a receipt.
   *
   * @param {Caller} caller
   * @param {string} id
   * @param {number} sum
   * @param {() => Promise<Answer>} call
   */
  async #withReceipt(caller, id, sum, call) {
    const session = { name: await this.#receipts.nameOf(caller, id), unsaved: [] };
    const write = async () => ({ ...(await call()), sum });
    /** @type {Answer & { sum?: number }} */
    const saved = await this.#receipts.once(session, { id: 1, acked: 1, until: Infinity }, write);
    const { sum: savedSum = sum, ...answer } = saved;
    return savedSum === sum ? answer : call();
  }
}
