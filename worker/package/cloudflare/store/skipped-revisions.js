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
/** @import { Running } from './running.js' */

/** @typedef {{ first: number, last: number }} Skipped */

/** The error for a client of the old history. After its code, `live()` reads its keys again. */
export const RESTORED = {
  code: Code.OutOfRange,
  text: 'kvorum: the store was restored, and has another history now',
};
const RANGE = '/v3/kv/range';
/** The field `RangeRequest.revision` in crates/member/api/src/kv.rs. */
const REVISION = 4;
/** The fields `HistoryPartResponse.rows` and `HistoryRow.key` in crates/member/api/src/history.rs. */
export const ROWS = 2;
const ROW_KEY = 1;
/** The most skips that a store's record has. Older ones are forgotten. */
const SKIPS_MAX = 50;

/** Passes the parts of a history to a restore, and finds the revisions that this history skips. */
export class Skips {
  #store;
  #earlier;
  /** The earlier skips in which the added parts have no change. */
  #kept;

  /**
   * @param {Restore} store
   * @param {Skipped[]} earlier what the old store has skipped
   */
  constructor(store, earlier = []) {
    this.#store = store;
    this.#earlier = this.#kept = earlier;
  }

  /** @param {Uint8Array} part */
  add(part) {
    this.#store.add(part);
    if (this.#kept.length === 0) return;
    const revisions = reader(part).list(ROWS).map(revisionOfRow);
    this.#kept = this.#kept.filter((skipped) => !hasAny(skipped, revisions));
  }

  restart() {
    this.#store.restart();
    this.#kept = this.#earlier;
  }

  /**
   * Lets the restored store continue above the one that it replaces, once all parts are added.
   * Returns all skipped revisions.
   *
   * @param {number | undefined} used the last revision of the old store; unknown if it cannot start
   * @returns {Skipped[] | undefined}
   */
  skipUsed(used) {
    // No store makes a change each microsecond, so the time is above all its revisions.
    const [restored, last] = [this.#store.revision(), used ?? Date.now() * 1000];
    const all = this.#kept.filter((skipped) => skipped.last < restored);
    if (last > 1 && last >= restored) {
      // Leave out one more. A watch that resumes the old history begins there, and must differ from
      // one that begins at the restored store's revision.
      this.#store.skipTo(last + 2);
      if (last > restored) all.push({ first: restored + 1, last });
    }
    return all.length > 0 ? all.slice(-SKIPS_MAX) : undefined;
  }
}

/** @param {Skipped} skipped @param {number[]} revisions */
const hasAny = ({ first, last }, revisions) => revisions.some((at) => at >= first && at <= last);

/**
 * The key of a `HistoryRow` begins with its revision.
 *
 * @param {Uint8Array} row
 */
function revisionOfRow(row) {
  const key = reader(row).bytes(ROW_KEY);
  return Number(new DataView(key.buffer, key.byteOffset).getBigInt64(0));
}

/**
 * Throws if a request belongs to a history that a restore has replaced.
 *
 * @param {Skipped[] | undefined} skips
 * @param {string} path
 * @param {string | Uint8Array} body JSON, or a read in protobuf
 */
export function refuseSkipped(skips, path, body) {
  if (!skips) return;
  const seen = seenRevisions(path, body);
  if (skips.some((skipped) => hasAny(skipped, seen)))
    throw new EtcdError(RESTORED.code, RESTORED.text);
}

/**
 * Throws if a watch begins after a revision that the store has not reached. A store has no member
 * that lags, so the caller has seen a history that was deleted, and would miss the next changes.
 *
 * @param {Running} running
 * @param {string} body
 */
export async function refuseWatchAhead(running, body) {
  const [seen] = seenRevisions(WATCH, body);
  // The host's revision is too low while the member replays its log.
  if (seen > (running.host.revision ?? 0) && seen > (await running.revision())) {
    const why = `the store was restored or deleted, or has not reached revision ${seen}`;
    throw new EtcdError(RESTORED.code, `kvorum: ${why}: read again, and watch from there`);
  }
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
