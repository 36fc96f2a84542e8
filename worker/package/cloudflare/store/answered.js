// Applies a write by HTTP once, if its request arrives twice. client/request-id.js explains how that
// happens. The table of recent writes is in memory. For an increment and a swap (client/swaps.js),
// whose second run would count twice or lose a value, a stored receipt also survives a restart.

import { INCREMENT } from '../../client/counter.js';
import { isSwap } from '../../client/swaps.js';
import { WRITE } from '../../client/ttl.js';
import { RunningWrites } from '../../http/repeats.js';
import { isBroken } from '../object/instances.js';
import { TXN, parseRequest } from './calls.js';

/** @import { Exports as Wasm, RecentWrites } from '../../generated/kvorum_worker.js' */
/** @import { Answer, Caller } from './calls.js' */
/** @import { Receipts } from './receipts.js' */

/**
 * The stores of an isolate share an instance, and so the limits of one table.
 *
 * @type {WeakMap<Wasm, RecentWrites>}
 */
const tables = new WeakMap();

/** Deduplicates the writes of one running store. */
export class Answered {
  #writes;
  #receipts;
  #storage;

  /** @param {() => Wasm} instance @param {Receipts} receipts @param {ObjectState['storage']} storage */
  constructor(instance, receipts, storage) {
    this.#writes = new RunningWrites((use) => withTable(instance(), use));
    this.#storage = storage;
    this.#receipts = receipts;
  }

  /**
   * Runs a call, unless this caller has made it before.
   *
   * @param {Caller} caller
   * @param {{ id: string, path: string, body: string, request: string }} write `request` is the
   *   body without its ID
   * @param {() => Promise<Answer>} call
   */
  async once(caller, { id, path, body, request }, call) {
    const { store, access, prefix, readPrefix, user } = caller;
    const callersId = JSON.stringify([id, store, access, prefix, readPrefix, user]);
    return this.#writes.once([path, callersId], body, async () => {
      const answer = await (needsReceipt(path, request) && this.#receipts.hasSpareRows
        ? this.#withReceipt(caller, callersId, checksum(path + request), call)
        : call());
      // The table outlives an object whose commit fails, so it gets only durable writes.
      await this.#storage.sync();
      return answer;
    });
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

/**
 * @template T
 * @param {Wasm} wasm
 * @param {(table: RecentWrites, wasm: Wasm) => T} use
 */
function withTable(wasm, use) {
  if (isBroken(wasm)) return undefined;
  // If the call is killed or panics, the flag stays set, which marks the instance as broken.
  wasm.isInCall = true;
  const table = tables.get(wasm) ?? new wasm.RecentWrites(true);
  tables.set(wasm, table);
  const result = use(table, wasm);
  wasm.isInCall = false;
  return result;
}

/** @param {string} path @param {string} body */
function needsReceipt(path, body) {
  const request = parseRequest(body);
  return INCREMENT in request || isSwap(path, request) || isSwap(TXN, request[WRITE] ?? {});
}

/**
 * FNV-1a, which receipts store. It tells two requests with one ID apart, and needs no strength: a
 * caller harms only itself.
 *
 * @param {string} text
 */
function checksum(text) {
  let sum = 0x811c9dc5;
  for (let at = 0; at < text.length; at += 1)
    sum = Math.imul(sum ^ text.charCodeAt(at), 0x01000193);
  return sum;
}
