// The two tables of SQLite that hold a member's files: a row for each file, and one for each page.
//
// Deleting a gigabyte of rows takes seconds. So tables that are *swept* delete only a batch at once.
// The rest is garbage, which `sweep` deletes later: pages beyond the size of their file. A removed
// file has the size 0 and no name until its last page is gone.

/// <reference path="../platform.d.ts" />

export const PAGE_BYTES = 4096;
/** A page's id is that of its file times this, plus its number: a file may have a terabyte. */
export const FILE_PAGES = 2 ** 28;
/** The pages that one step deletes. */
const BATCH_PAGES = 1000;

export const FILES_COLUMNS = '(id INTEGER PRIMARY KEY, name TEXT, size INTEGER)';
export const PAGES_COLUMNS = '(id INTEGER PRIMARY KEY, data BLOB)';

/** @typedef {{ id: number, name: string | null, size: number }} FileRow */

export class Tables {
  /** Whether `create` has run. Until then there are no files, and none is saved. */
  exist = false;
  hasGarbage = false;
  #storage;
  #files;
  #pages;
  #isSwept;

  /**
   * @param {Pick<ObjectState['storage'], 'sql'>} storage
   * @param {{ prefix?: string, isSwept?: boolean }} options `prefix` begins the names of the tables
   */
  constructor(storage, { prefix = '', isSwept = false } = {}) {
    this.#storage = storage;
    this.#files = `${prefix}files`;
    this.#pages = `${prefix}pages`;
    this.#isSwept = isSwept;
  }

  /** Creates the tables, unless the database has them. */
  create() {
    if (this.exist) return this;
    this.#query(`CREATE TABLE IF NOT EXISTS ${this.#files} ${FILES_COLUMNS}`);
    this.#query(`CREATE TABLE IF NOT EXISTS ${this.#pages} ${PAGES_COLUMNS}`);
    this.exist = true;
    this.hasGarbage = this.#isSwept && Boolean(this.#fileWithGarbage());
    return this;
  }

  drop() {
    for (const table of [this.#files, this.#pages]) this.#query(`DROP TABLE IF EXISTS ${table}`);
    this.forget();
  }

  /** Notes that the tables are gone. */
  forget() {
    this.exist = false;
    this.hasGarbage = false;
  }

  /** @returns {FileRow[]} */
  files() {
    return this.exist ? this.#query(`SELECT * FROM ${this.#files} WHERE name IS NOT NULL`) : [];
  }

  /** @param {string} name @returns {FileRow | undefined} */
  find(name) {
    if (!this.exist) return undefined;
    return this.#query(`SELECT * FROM ${this.#files} WHERE name = ?`, name)[0];
  }

  /** @param {string} name @param {number} size @returns {number} the id */
  addFile(name, size) {
    const insert = `INSERT INTO ${this.#files} (name, size) VALUES (?, ?) RETURNING id`;
    return this.#query(insert, name, size)[0].id;
  }

  /** @param {number} id @param {number} size */
  setSize(id, size) {
    this.#query(`UPDATE ${this.#files} SET size = ? WHERE id = ?`, size, id);
  }

  /** @param {string} from @param {string} to */
  rename(from, to) {
    this.#query(`UPDATE ${this.#files} SET name = ? WHERE name = ?`, to, from);
  }

  /** @param {number} id */
  removeFile(id) {
    if (this.cut(id, 0, true)) this.#query(`DELETE FROM ${this.#files} WHERE id = ?`, id);
    else this.#query(`UPDATE ${this.#files} SET name = NULL, size = 0 WHERE id = ?`, id);
  }

  /**
   * Deletes the pages of a file from this number on. Returns false if it has left garbage.
   *
   * @param {number} id
   * @param {number} first
   * @param {boolean} mayLeaveGarbage
   */
  cut(id, first, mayLeaveGarbage) {
    const [from, end] = [id * FILE_PAGES + first, (id + 1) * FILE_PAGES];
    const range = `FROM ${this.#pages} WHERE id >= ? AND id < ?`;
    const [rest] =
      mayLeaveGarbage && this.#isSwept
        ? this.#query(`SELECT id ${range} ORDER BY id LIMIT 1 OFFSET ${BATCH_PAGES}`, from, end)
        : [];
    this.#query(`DELETE ${range}`, from, rest?.id ?? end);
    this.hasGarbage ||= Boolean(rest);
    return !rest;
  }

  /** Deletes a batch of garbage. */
  sweep() {
    const file = this.#fileWithGarbage();
    if (!file) this.hasGarbage = false;
    else if (file.name === null) this.removeFile(file.id);
    else this.cut(file.id, Math.ceil(file.size / PAGE_BYTES), true);
  }

  /** The number after that of a file's last page, garbage included. @param {number} id */
  pageCount(id) {
    const [first, end] = [id * FILE_PAGES, (id + 1) * FILE_PAGES];
    const last = `SELECT id FROM ${this.#pages} WHERE id >= ? AND id < ? ORDER BY id DESC LIMIT 1`;
    const [row] = this.#query(last, first, end);
    return row ? row.id - first + 1 : 0;
  }

  /** @param {number} from @param {number} to @returns {Array<{ id: number, data: ArrayBuffer }>} */
  pages(from, to) {
    return this.#query(`SELECT data, id FROM ${this.#pages} WHERE id >= ? AND id < ?`, from, to);
  }

  /** @param {number} id @param {Uint8Array} data */
  setPage(id, data) {
    this.#storage.sql.exec(`INSERT OR REPLACE INTO ${this.#pages} VALUES (?, ?)`, id, data);
  }

  /** @param {number} id */
  removePage(id) {
    this.#query(`DELETE FROM ${this.#pages} WHERE id = ?`, id);
  }

  /** @returns {FileRow | undefined} */
  #fileWithGarbage() {
    return this.#query(`
      SELECT * FROM ${this.#files} AS file WHERE name IS NULL OR EXISTS (
        SELECT 1 FROM ${this.#pages} AS page
        WHERE page.id >= file.id * ${FILE_PAGES} + (file.size + ${PAGE_BYTES - 1}) / ${PAGE_BYTES}
          AND page.id < (file.id + 1) * ${FILE_PAGES}
      ) LIMIT 1`)[0];
  }

  /** @param {string} query @param {unknown[]} values */
  #query(query, ...values) {
    return this.#storage.sql.exec(query, ...values).toArray();
  }
}
