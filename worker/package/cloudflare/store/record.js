// The records that a store keeps in addition to its member's files, in the table `kvorum_store`.
// The names of all its tables begin with `kvorum_`. Other tables belong to the application.

import { FILES_COLUMNS, PAGES_COLUMNS, Tables } from '../object/tables.js';

/** @import { Cursor } from './reaction.js' */

const PREFIX = 'kvorum_';
/** The ids of the rows. */
const [FIELDS, UPKEEP, MEMBER_ALARM, RENEWAL, CURSORS] = [1, 2, 3, 4, 5];
export const PRESENCE_TABLE = `${PREFIX}presence`;
export const RECEIPTS_TABLE = `${PREFIX}receipts`;

/**
 * @typedef {object} Fields
 * @property {string} name
 * @property {string} token determines the cluster ID; a restore or a deletion changes it
 * @property {string} secret the key of the hash that binds a lease to a prefix (scope.js)
 * @property {number} archived the revision up to which the archive has all changes
 * @property {number | null} uploadAt the time of the next upload, if changes wait for one
 * @property {number} [begunAt] the time of the history's first change, until it is uploaded
 * @property {import('./skipped-revisions.js').Skipped[]} [skipped] the revisions of the histories
 *   that restores have replaced, as far as this history lacks them
 * @property {boolean} [isArchiveOptional] whether `archive.required` is false, for when `options()`
 *   throws
 * @typedef {object} UpkeepRecord
 * @property {number} attempts 0 at rest; during long work, one more than its alarms without
 *   progress
 * @property {number} requestedGeneration the file that a defragmentation is to make, or 0
 */

/** @param {string} name @returns {Fields} */
export const newFields = (name) => ({
  name,
  token: crypto.randomUUID(),
  secret: crypto.randomUUID(),
  archived: 1,
  uploadAt: null,
});

/** @param {ObjectState} ctx */
export const tablesOf = (ctx) => new Tables(ctx.storage, { prefix: PREFIX, isSwept: true });

/** @param {ObjectState} ctx @returns {Fields | undefined} */
export const readFields = (ctx) => readRow(ctx, FIELDS);

/** @param {ObjectState} ctx @param {Fields} fields */
export function writeFields(ctx, fields) {
  ctx.storage.sql.exec(
    'CREATE TABLE IF NOT EXISTS kvorum_store (id INTEGER PRIMARY KEY, record TEXT)',
  );
  writeRow(ctx, FIELDS, fields);
}

/**
 * Drops the store's records, whatever their format, with its presences and receipts, and writes new
 * fields.
 *
 * @param {ObjectState} ctx
 * @param {Fields} fields
 */
export function replaceFields(ctx, fields) {
  ctx.storage.sql.exec('DROP TABLE IF EXISTS kvorum_store');
  ctx.storage.sql.exec(`DROP TABLE IF EXISTS ${PRESENCE_TABLE}`);
  ctx.storage.sql.exec(`DROP TABLE IF EXISTS ${RECEIPTS_TABLE}`);
  writeFields(ctx, fields);
}

/** @param {ObjectState} ctx @returns {UpkeepRecord} */
export const readUpkeep = (ctx) => readRow(ctx, UPKEEP) ?? { attempts: 0, requestedGeneration: 0 };

/**
 * Saves the record, if the store exists.
 *
 * @param {ObjectState} ctx
 * @param {UpkeepRecord} record
 */
export function writeUpkeep(ctx, record) {
  if (readFields(ctx)) writeRow(ctx, UPKEEP, record);
}

/**
 * The row of a shared alarm.
 *
 * @param {ObjectState} ctx
 * @returns {{ at: number | null } | undefined}
 */
export const readMemberAlarm = (ctx) => readRow(ctx, MEMBER_ALARM);

/** @param {ObjectState} ctx @param {{ at: number | null } | null} record */
export function writeMemberAlarm(ctx, record) {
  if (record) writeRow(ctx, MEMBER_ALARM, record);
  else ctx.storage.sql.exec('DELETE FROM kvorum_store WHERE id = ?', MEMBER_ALARM);
}

/**
 * Reads the time at which the lease of all presences is next renewed.
 *
 * @param {ObjectState} ctx
 * @returns {{ at: number } | undefined}
 */
export const readRenewal = (ctx) => readRow(ctx, RENEWAL);

/** @param {ObjectState} ctx @param {{ at: number }} record */
export const writeRenewal = (ctx, record) => writeRow(ctx, RENEWAL, record);

/**
 * @typedef {Array<[string, Cursor]>} Cursors the cursors of the reactions,
 *   by prefix
 */

/** @param {ObjectState} ctx @returns {Cursors} */
export const readCursors = (ctx) => readRow(ctx, CURSORS) ?? [];

/**
 * Saves the cursors, if the store exists.
 *
 * @param {ObjectState} ctx
 * @param {Cursors} cursors
 */
export function writeCursors(ctx, cursors) {
  if (readFields(ctx)) writeRow(ctx, CURSORS, cursors);
}

/**
 * The statement that has created a table.
 *
 * @param {ObjectState} ctx
 * @param {string} table
 * @returns {string | undefined}
 */
export const schemaOf = (ctx, table) =>
  ctx.storage.sql
    .exec('SELECT sql FROM sqlite_master WHERE name = ? COLLATE NOCASE', table)
    .toArray()[0]?.sql;

/**
 * Renames the tables of a store of version 0.1, `files` and `pages`. It also renames the column
 * `fields`, so that version 0.1 fails on the store, and does not take it for an empty one.
 *
 * @param {ObjectState} ctx
 */
export function migrate(ctx) {
  const { sql } = ctx.storage;
  if (!schemaOf(ctx, 'kvorum_store')?.includes('fields')) return;
  const tables = Object.entries({ files: FILES_COLUMNS, pages: PAGES_COLUMNS }).flatMap(
    ([name, columns]) => {
      const schema = schemaOf(ctx, name);
      return schema ? [{ name, isOurs: schema === `CREATE TABLE ${name} ${columns}` }] : [];
    },
  );
  const ours = tables.filter(({ isOurs }) => isOurs);
  const foreign = tables.find(({ isOurs }) => !isOurs);
  const hasRows = (/** @type {{ name: string }} */ { name }) =>
    sql.exec(`SELECT 1 FROM ${name} LIMIT 1`).toArray().length > 0;
  if (foreign && (ours.some(hasRows) || listsLog(ctx))) {
    throw new Error(
      `kvorum: version 0.1 has written this store into the application's table "${foreign.name}". ` +
        'Nothing was changed: restore the store from a backup or an archive, or destroy it',
    );
  }
  ctx.storage.transactionSync(() => {
    for (const { name } of ours) {
      // If a table with the new name exists before the migration, it is left over from an
      // interrupted restore.
      sql.exec(`DROP TABLE IF EXISTS ${PREFIX}${name}`);
      sql.exec(`ALTER TABLE ${name} RENAME TO ${PREFIX}${name}`);
    }
    sql.exec('ALTER TABLE kvorum_store RENAME COLUMN fields TO record');
  });
}

/**
 * Whether version 0.1 has listed a log file in `files`, even if the application owns that table.
 *
 * @param {ObjectState} ctx
 */
function listsLog({ storage: { sql } }) {
  const has = (/** @type {string} */ query) => sql.exec(query).toArray().length > 0;
  return (
    has("SELECT 1 FROM pragma_table_info('files') WHERE name = 'name' COLLATE NOCASE") &&
    has(`SELECT 1 FROM files WHERE name GLOB 'log-${'[0-9]'.repeat(8)}' LIMIT 1`)
  );
}

/** @param {ObjectState} ctx @param {number} id */
function readRow(ctx, id) {
  if (!schemaOf(ctx, 'kvorum_store')?.includes('record')) return undefined;
  const [row] = ctx.storage.sql.exec('SELECT record FROM kvorum_store WHERE id = ?', id).toArray();
  return row && JSON.parse(row.record);
}

/** @param {ObjectState} ctx @param {number} id @param {object} record */
function writeRow(ctx, id, record) {
  const insert = 'INSERT OR REPLACE INTO kvorum_store VALUES (?, ?)';
  ctx.storage.sql.exec(insert, id, JSON.stringify(record));
}
