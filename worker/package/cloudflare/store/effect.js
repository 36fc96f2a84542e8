// Determines what a request may change. The member's wasm module parses it: see
// crates/etcd/callers/src/effect.rs.

import { INCREMENT } from '../../client/counter.js';
import { Effect } from '../../generated/constants.js';
import { isBroken } from '../object/instances.js';
import { TXN } from './calls.js';

/** @import { Exports as Wasm } from '../../generated/kvorum_worker.js' */

/** The last result, cached because several steps of a call check the same request. */
let last = { path: '', request: '', effect: Effect.Read };

/** @param {Wasm} wasm @param {string} path @param {string} body */
export function effectOf(wasm, path, body) {
  // Only a transaction's effect depends on its body. Other bodies need not be copied into the
  // module.
  const request = path.endsWith('/txn') ? String(body) : '';
  if (path === last.path && request === last.request) return last.effect;
  if (isBroken(wasm)) return Effect.Put;
  // If the call is killed or panics, the flag stays set, which marks the instance as broken.
  wasm.isInCall = true;
  last = { path, request, effect: wasm.effectOf(path, request) };
  wasm.isInCall = false;
  return last.effect;
}

/** @param {Wasm} wasm @param {string} path @param {string} body */
export const changesKeys = (wasm, path, body) =>
  [Effect.Deletion, Effect.Put].includes(effectOf(wasm, path, body));

/**
 * Whether a call may change what a backup holds.
 *
 * @param {Wasm} wasm
 * @param {string} path
 * @param {string} body
 */
export const isWrite = (wasm, path, body) =>
  changesKeys(wasm, path, body) ||
  effectOf(wasm, path, body) === Effect.Change ||
  // The module does not know the field of an increment, and takes such a transaction for a read.
  (path === TXN && body.includes(INCREMENT));
