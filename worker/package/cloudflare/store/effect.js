// What a request may change, as the member's module reads it: see crates/etcd/callers/src/effect.rs.

import { INCREMENT } from '../../client/counter.js';
import { Effect } from '../../generated/constants.js';
import { isBroken } from '../object/instances.js';
import { TXN } from './calls.js';

/** @typedef {import('../../generated/kvorum_worker.js').Exports} Wasm */

/** Several steps of a call ask about the same request. */
let last = { path: '', request: '', effect: Effect.Read };

/** @param {Wasm} wasm @param {string} path @param {string} body */
export function effectOf(wasm, path, body) {
  // The path decides for all other requests, which need not be copied into the module.
  const request = path.endsWith('/txn') ? String(body) : '';
  if (path === last.path && request === last.request) return last.effect;
  if (isBroken(wasm)) return Effect.Put;
  // A kill or a panic leaves the flag set, and so marks the instance as broken.
  wasm.isInCall = true;
  last = { path, request, effect: wasm.effectOf(path, request) };
  wasm.isInCall = false;
  return last.effect;
}

/** @param {Wasm} wasm @param {string} path @param {string} body */
export const changesKeys = (wasm, path, body) =>
  [Effect.Deletion, Effect.Put].includes(effectOf(wasm, path, body));

/** Whether a call may change what a backup holds. @param {Wasm} wasm @param {string} path @param {string} body */
export const isWrite = (wasm, path, body) =>
  changesKeys(wasm, path, body) ||
  effectOf(wasm, path, body) === Effect.Change ||
  // An increment is a field that only the store reads.
  (path === TXN && body.includes(INCREMENT));
