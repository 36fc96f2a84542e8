// What a store keeps beside its member's files, in one row.

/**
 * @typedef {object} Fields
 * @property {string} name
 * @property {string} token gives the cluster its ID; each history under this name has another one
 * @property {string} secret proves to which prefix a lease belongs
 * @property {number} archived the revision up to which the archive has all changes
 * @property {number | null} uploadAt the time of the next upload, if changes wait for one
 */

/** @param {string} name @returns {Fields} */
export const newFields = (name) => ({
  name,
  token: crypto.randomUUID(),
  secret: crypto.randomUUID(),
  archived: 1,
  uploadAt: null,
});

/** @param {ObjectState} ctx @returns {Fields | undefined} */
export function readFields({ storage: { sql } }) {
  const [table] = sql.exec("SELECT 1 FROM sqlite_master WHERE name = 'kvorum_store'");
  const [row] = table ? sql.exec('SELECT fields FROM kvorum_store') : [];
  return row && JSON.parse(row.fields);
}

/** @param {ObjectState} ctx @param {Fields} fields */
export function writeFields({ storage: { sql } }, fields) {
  sql.exec('CREATE TABLE IF NOT EXISTS kvorum_store (id INTEGER PRIMARY KEY, fields TEXT)');
  sql.exec('INSERT OR REPLACE INTO kvorum_store VALUES (1, ?)', JSON.stringify(fields));
  return fields;
}
