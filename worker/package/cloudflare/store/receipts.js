// What a store remembers of the writes of its clients, so that one which is sent again applies once.
// Each session has a row in `kvorum_receipts`: the id of its last write, and the answers that its client
// may lack. A row outlives the deadlines of its writes, so a timely write without a receipt is new.
//
// The platform commits all rows together that are written without I/O between them. A write has no
// effect before the member saves a file, and its answer usually follows within microtasks. If it does
// not, the receipt is saved without it, and says "unknown" after a crash.

import { toBase64 } from '../../client/bytes.js';
import { kindOfText } from '../../client/error-kinds.js';
import { DEADLINE_MS, RECEIPT_MS } from '../../client/protocol.js';
import { Code, EtcdError } from '../../client/error.js';
import { Turns } from './turns.js';
import { refusal } from './calls.js';
import { RECEIPTS_TABLE, schemaOf } from './record.js';

/**
 * @typedef {import('./calls.js').Answer} Answer
 * @typedef {{ last: number, answers: Array<[number, Answer]>, at?: number }} Receipt it is kept as if it were saved `at` that time
 * @typedef {{ name: string, unsaved: Receipt['answers'] }} Session `unsaved` are the answers of writes without effect
 */

const KEPT_MS = 2 * DEADLINE_MS;
const SESSIONS_MAX = 10_000;
const HISTORY_CHARACTERS = 13;
/** The characters of one answer and of all answers of a session, and what each counts beside its text. */
const [ANSWER_SIZE, RECEIPT_SIZE, ENTRY_SIZE] = [16_000, 32_000, 20];
/** The least time between two searches for old rows. */
const SWEEP_MS = 10_000;
/** The microtasks for which a receipt waits for its answer. */
const MICROTASKS = 200;
/** @type {number[]} The codes of writes that the member may still save. */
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

/** The newest answers from an id on, as far as they fit. @param {Receipt['answers']} answers @param {number} acked */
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
  /** @type {Set<() => void>} For each write at work, what saves its receipt without an answer. */
  #unsaved = new Set();
  #fileSaves = 0;
  /** @type {boolean | undefined} */
  #hasTable;
  #rows = { count: 0, sweptAt: 0 };

  /** @param {import('./running.js').Running} running */
  constructor(running) {
    this.#running = running;
  }

  /** Whether half of the rows are free. The other half is for sockets alone. */
  get hasSpareRows() {
    return this.#count() < SESSIONS_MAX / 2;
  }

  /** The name of a session, which differs for other rights, and after a restore. @param {import('./calls.js').Caller} caller @param {string} id */
  async nameOf({ access, prefix, readPrefix, claims }, id) {
    const text = JSON.stringify([access, prefix, readPrefix, claims, id]);
    return this.inThisHistory(await hashOf(text));
  }

  /** A session's name, with the start of the present history's random token at its end. @param {string} name */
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
        // The write comes again, with a new token or after a pause.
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

  /** Notes that the member saves a file, which may have any write that is at work. */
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
      // The write must not be committed without its receipt.
      ctx.abort(`kvorum: a receipt cannot be saved: ${Object(error).message}`);
    }
  }

  /** The number of rows. Now and then it deletes the old ones. */
  #count() {
    const now = Date.now();
    if (now - this.#rows.sweptAt > SWEEP_MS) {
      // The copy of a write may still be arriving on a slow line.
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
