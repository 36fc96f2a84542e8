// A restore over an existing store skips the revisions that this store has used, so that none of
// them is used twice.
//
//   the old history   1 ───────────────────── 90
//   the new history   1 ─────── 40 · skipped · ·   92 ──►
//
// Whoever reads at a skipped revision, or watches the changes after one, has seen the old history.
// Nothing would tell them that its last changes are undone, so such a request is refused.

import { Code, EtcdError } from '../../client/error.js';
import { reader } from '../../client/protobuf.js';
import { TXN, WATCH, fieldOf, parseRequest } from './calls.js';

/** @import { Restore } from '../../generated/kvorum_worker.js' */

/** @typedef {{ first: number, last: number }} Skipped */

/** The error for a client of the old history. After its code, `live()` reads its keys again. */
export const RESTORED = {
  code: Code.OutOfRange,
  text: 'kvorum: the store was restored, and has another history now',
};
const RANGE = '/v3/kv/range';
/** The field `RangeRequest.revision` in crates/member/api/src/kv.rs. */
const REVISION = 4;

/**
 * Lets a restored store continue above the one that it replaces. Returns the skipped revisions.
 *
 * @param {Restore} store has all its rows
 * @param {number | undefined} used the last revision of the old store; unknown if it cannot start
 * @returns {Skipped | undefined}
 */
export function skipUsed(store, used) {
  // No store makes a change each microsecond, so the time is above all its revisions.
  const [restored, last] = [store.revision(), used ?? Date.now() * 1000];
  if (last === 1 || last < restored) return undefined;
  // Leave out one more. A watch that resumes the old history begins there, and must differ from one
  // that begins at the restored store's revision.
  store.skipTo(last + 2);
  return { first: restored + 1, last };
}

/**
 * Throws if a request belongs to the history that a restore has replaced.
 *
 * @param {Skipped | undefined} skipped
 * @param {string} path
 * @param {string | Uint8Array} body JSON, or a read in protobuf
 */
export function refuseSkipped(skipped, path, body) {
  if (skipped && seenRevisions(path, body).some((at) => at >= skipped.first && at <= skipped.last))
    throw new EtcdError(RESTORED.code, RESTORED.text);
}

/**
 * The revisions at which a request reads, or after which it watches.
 *
 * @param {string} path
 * @param {string | Uint8Array} body
 * @returns {number[]}
 */
function seenRevisions(path, body) {
  if (typeof body !== 'string') return [Number(reader(body).integer(REVISION))];
  if (![RANGE, TXN, WATCH].includes(path) || !/"(start_?)?revision"/i.test(body)) return [];
  const request = parseRequest(body);
  if (path === RANGE) return [Number(request.revision)];
  if (path === TXN) return revisionsInTxn(request);
  return [Number(fieldOf(fieldOf(request, 'create_request') ?? {}, 'start_revision')) - 1];
}

/** @param {any} txn @returns {number[]} */
const revisionsInTxn = (txn) =>
  [txn.success, txn.failure].flat().flatMap((operation) => {
    const inner = fieldOf(operation ?? {}, 'request_txn');
    if (inner) return revisionsInTxn(inner);
    return Number(fieldOf(operation ?? {}, 'request_range')?.revision);
  });
