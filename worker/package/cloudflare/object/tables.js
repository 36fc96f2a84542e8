// The two tables of SQLite that hold a member's files: a row for each file, and one for each page.
//
// Deleting a gigabyte of rows takes seconds. So tables that are *swept* delete only a batch at once.
// The rest is garbage, which `sweep` deletes later: pages beyond the size of their file. A removed
// file has the size 0 and no name until its last page is gone.
//
// Once a store's database is large, its pages are *packed*, which the column `packed` marks. That
// column is added with the first such page. Version 0.2.0 cannot write to the table from then on.

/// <reference path="../platform.d.ts" />

import { PAGE_BYTES, pack, unpack } from './packing.js';

export { PAGE_BYTES };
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
  /** Whether the table of pages is known to have the column `packed`. */
  #hasPackedColumn = false;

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

  /** Records that the tables have been deleted. */
  forget() {
    this.exist = false;
    this.hasGarbage = false;
    this.#hasPackedColumn = false;
  }

  /** The size of the database, with the application's tables. */
  get databaseBytes() {
    return this.#storage.sql.databaseSize;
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

  /**
   * The number after that of a file's last page, garbage included.
   *
   * @param {number} id
   */
  pageCount(id) {
    const [first, end] = [id * FILE_PAGES, (id + 1) * FILE_PAGES];
    const last = `SELECT id FROM ${this.#pages} WHERE id >= ? AND id < ? ORDER BY id DESC LIMIT 1`;
    const [row] = this.#query(last, first, end);
    return row ? row.id - first + 1 : 0;
  }

  /** @param {number} from @param {number} to @returns {Array<{ id: number, data: ArrayBuffer }>} */
  pages(from, to) {
    const rows = this.#query(`SELECT * FROM ${this.#pages} WHERE id >= ? AND id < ?`, from, to);
    for (const row of rows) if (row.packed) row.data = unpack(new Uint8Array(row.data)).buffer;
    return rows;
  }

  /** @param {number} id @param {Uint8Array} data @param {boolean} [mayPack] */
  setPage(id, data, mayPack) {
    const packed = mayPack && pack(data);
    if (packed && !this.#hasPackedColumn) this.#addPackedColumn();
    const row = packed ? '(id, data, packed) VALUES (?, ?, 1)' : '(id, data) VALUES (?, ?)';
    this.#storage.sql.exec(`INSERT OR REPLACE INTO ${this.#pages} ${row}`, id, packed || data);
  }

  /** @param {number} id */
  removePage(id) {
    this.#query(`DELETE FROM ${this.#pages} WHERE id = ?`, id);
  }

  #addPackedColumn() {
    const column = `SELECT 1 FROM pragma_table_info('${this.#pages}') WHERE name = 'packed'`;
    if (this.#query(column).length === 0)
      this.#query(`ALTER TABLE ${this.#pages} ADD COLUMN packed INTEGER`);
    this.#hasPackedColumn = true;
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
