// Receipts for the writes of a store's clients, so that a write which is resent is applied only
// once.
//
// Each session has a row in `kvorum_receipts`, with the ID of its last write, and the answers that
// its client may not have received. A row is kept beyond the deadlines of its writes. So a write
// that arrives before its deadline, and has no receipt, is new.
//
// The platform commits rows atomically if no I/O happens between their writes. A write has no
// effect before the member saves a file, and its answer usually follows within microtasks, in time
// for the same commit. If it does not, the receipt is saved without the answer, and after a crash
// the outcome is reported as unknown.

import { toBase64 } from '../../client/bytes.js';
import { kindOfText } from '../../client/error-kinds.js';
import { DEADLINE_MS, RECEIPT_MS } from '../../client/protocol.js';
import { Code, EtcdError } from '../../client/error.js';
import { Turns } from './turns.js';
import { refusal } from './calls.js';
import { RECEIPTS_TABLE, schemaOf } from './record.js';

/** @import { Answer, Caller } from './calls.js' */
/** @import { Running } from './running.js' */

/**
 * @typedef {{ last: number, answers: Array<[number, Answer]>, at?: number }} Receipt it expires as
 *   if it had been saved at the time `at`
 * @typedef {{ name: string, unsaved: Receipt['answers'] }} Session `unsaved` are the answers of
 *   writes without effect
 */

const KEPT_MS = 2 * DEADLINE_MS;
const SESSIONS_MAX = 10_000;
const HISTORY_CHARACTERS = 13;
/**
 * The most characters of one stored answer, and of all answers of a session, and the overhead of
 * each answer.
 */
const [ANSWER_SIZE, RECEIPT_SIZE, ENTRY_SIZE] = [16_000, 32_000, 20];
/** The least interval between two deletions of expired rows. */
const SWEEP_MS = 10_000;
/** The number of microtasks for which saving a receipt is delayed, to include its answer. */
const MICROTASKS = 200;
/**
 * The error codes after which a write may still be applied.
 *
 * @type {number[]}
 */
const UNDECIDED = [Code.Unavailable, Code.DeadlineExceeded];
const UNKNOWN = {
  code: Code.Unavailable,
  text: 'kvorum: this request was made already, and its answer was lost; the write may have been applied',
};
const LATE = {
  code: Code.Unavailable,
  text: 'kvorum: this request has reached the store too late; an earlier copy may have been applied',
};
const FULL = {
  code: Code.ResourceExhausted,
  text: `kvorum: a store has at most ${SESSIONS_MAX} clients that have written recently; nothing was written`,
};

/**
 * The newest answers whose ID is at least `acked`, as many as fit into a receipt.
 *
 * @param {Receipt['answers']} answers
 * @param {number} acked
 */
function trimmed(answers, acked) {
  let size = 0;
  const needed = answers.filter(([id, { text }]) => id >= acked && text.length <= ANSWER_SIZE);
  return needed.slice(
    1 + needed.findLastIndex(([, { text }]) => (size += text.length + ENTRY_SIZE) > RECEIPT_SIZE),
  );
}

/** @param {string} text */
export const hashOf = async (text) =>
  toBase64(await crypto.subtle.digest('SHA-256', new TextEncoder().encode(text)));

export class Receipts {
  #running;
  #turns = new Turns();
  /**
   * For each write in progress, a function that saves its receipt without an answer.
   *
   * @type {Set<() => void>}
   */
  #unsaved = new Set();
  #fileSaves = 0;
  /** @type {boolean | undefined} */
  #hasTable;
  #rows = { count: 0, sweptAt: 0 };

  /** @param {Running} running */
  constructor(running) {
    this.#running = running;
  }

  /**
   * Whether writes by HTTP may get receipts. They may while less than half of the rows are used.
   * The other half is reserved for sockets.
   */
  get hasSpareRows() {
    return this.#count() < SESSIONS_MAX / 2;
  }

  /**
   * The name of a session. It depends on the caller's rights and on the store's history, so that
   * neither another caller nor a restored store uses its receipts.
   *
   * @param {Caller} caller
   * @param {string} id
   */
  async nameOf({ access, prefix, readPrefix, claims }, id) {
    const text = JSON.stringify([access, prefix, readPrefix, claims, id]);
    return this.inThisHistory(await hashOf(text));
  }

  /**
   * Returns a session's name for the current history. The name ends with a part of that history's
   * random token.
   *
   * @param {string} name
   */
  inThisHistory(name) {
    return `${name.split(' ')[0]} ${this.#running.fields.token.slice(0, HISTORY_CHARACTERS)}`;
  }

  /**
   * Runs a write, unless the session has made it or a later one, or its deadline has passed.
   *
   * @param {Session} session
   * @param {{ id: number, until: number, acked: number, paced?: boolean }} request
   * @param {() => Promise<Answer>} write
   */
  once(session, { id, until, acked, paced }, write) {
    const { name } = session;
    return this.#turns.run(name, async () => {
      const saved = this.#read(name);
      const before = saved ?? { last: 0, answers: [] };
      const known = [...before.answers, ...session.unsaved];
      if (id <= before.last) return known.find(([other]) => other === id)?.[1] ?? UNKNOWN;
      if (Date.now() > until) return LATE;
      if (!saved && this.#count() >= SESSIONS_MAX) return FULL;
      const deadline = until === Infinity ? 0 : Math.min(until, Date.now() + RECEIPT_MS);
      const at = Math.max(before.at ?? 0, deadline - DEADLINE_MS);
      const saveEarly = () => this.#save(name, { at, last: id, answers: trimmed(known, acked) });
      const fileSaves = this.#fileSaves;
      this.#unsaved.add(saveEarly);
      const answer = await write().catch(refusal);
      const isSaved = !this.#unsaved.delete(saveEarly);
      if (
        answer.code === Code.Unauthenticated ||
        (paced && answer.code !== 0 && kindOfText(answer.text) === 'RateLimited')
      ) {
        // The client will resend this write, with a new token or after a pause. So it must leave no
        // receipt.
        if (isSaved) this.#save(name, before);
        throw new EtcdError(answer.code, answer.text);
      }
      if (isSaved || fileSaves !== this.#fileSaves || UNDECIDED.includes(answer.code)) {
        this.#save(name, { at, last: id, answers: trimmed([...known, [id, answer]], acked) });
        session.unsaved = [];
        if (!saved) this.#rows.count += 1;
      } else {
        session.unsaved = trimmed([...session.unsaved, [id, answer]], acked);
      }
      return answer;
    });
  }

  /**
   * Is called when the member saves a file. That file may contain any write in progress, so their
   * receipts must be saved in the same commit.
   */
  async onFileSave() {
    this.#fileSaves += 1;
    const due = [...this.#unsaved];
    const isOpen = () => due.some((save) => this.#unsaved.has(save));
    for (let count = 0; count < MICROTASKS && isOpen(); count += 1) await undefined;
    for (const save of due) if (this.#unsaved.delete(save)) save();
  }

  /** @param {string} name @returns {Receipt | undefined} */
  #read(name) {
    const [row] = this.#run(`SELECT receipt FROM ${RECEIPTS_TABLE} WHERE name = ?`, name);
    return row && JSON.parse(row.receipt);
  }

  /** @param {string} name @param {Receipt} receipt */
  #save(name, receipt) {
    const { ctx, host } = this.#running;
    if (!host.runs) return;
    try {
      const columns = '(name TEXT PRIMARY KEY, saved_at INTEGER, receipt TEXT) WITHOUT ROWID';
      if (!this.#hasTable)
        ctx.storage.sql.exec(`CREATE TABLE IF NOT EXISTS ${RECEIPTS_TABLE} ${columns}`);
      this.#hasTable = true;
      const insert = `INSERT OR REPLACE INTO ${RECEIPTS_TABLE} VALUES (?, ?, ?)`;
      this.#run(insert, name, Math.max(Date.now(), receipt.at ?? 0), JSON.stringify(receipt));
    } catch (error) {
      // Abort the object, because the write must not be committed without its receipt.
      ctx.abort(`kvorum: a receipt cannot be saved: ${Object(error).message}`);
    }
  }

  /** Returns the number of rows. It also deletes expired ones, at most once in `SWEEP_MS`. */
  #count() {
    const now = Date.now();
    if (now - this.#rows.sweptAt > SWEEP_MS) {
      // Keep the receipts of sessions with a long transfer in progress, which may be the duplicate
      // of a write.
      const busy = [...this.#running.sockets.sessions].flatMap(([name, { progressSince }]) =>
        now - progressSince > SWEEP_MS ? [name] : [],
      );
      const isOld = 'saved_at < ? AND name NOT IN (SELECT value FROM json_each(?))';
      this.#run(
        `DELETE FROM ${RECEIPTS_TABLE} WHERE ${isOld}`,
        now - KEPT_MS,
        JSON.stringify(busy),
      );
      const [row] = this.#run(`SELECT count(*) AS count FROM ${RECEIPTS_TABLE}`);
      this.#rows = { count: row?.count ?? 0, sweptAt: now };
    }
    return this.#rows.count;
  }

  /** @param {string} query @param {unknown[]} values */
  #run(query, ...values) {
    const { ctx, host } = this.#running;
    if (!host.runs) throw new EtcdError(Code.Unavailable, 'kvorum: the store has restarted');
    this.#hasTable ??= Boolean(schemaOf(ctx, RECEIPTS_TABLE));
    return this.#hasTable ? ctx.storage.sql.exec(query, ...values).toArray() : [];
  }
}
