// Compacts the history of a cluster by its variable `HISTORY`. Each object samples its revision in
// SQLite, so that neither a restart nor an election delays a compaction.

/// <reference path="../platform.d.ts" />

const SAMPLES_PER_PERIOD = 10;

/**
 * Samples the member's revision, and returns the one before which no history is needed.
 *
 * @param {ObjectState['storage']['sql']} sql
 * @param {{ historyMs?: number, historyRevisions?: unknown }} history
 * @param {number} revision
 * @param {number} now
 * @returns {number}
 */
export function dueRevision(sql, { historyMs, historyRevisions }, revision, now) {
  if (!historyMs) return historyRevisions ? revision - Number(historyRevisions) : 0;
  sql.exec('CREATE TABLE IF NOT EXISTS samples (at INTEGER PRIMARY KEY, revision INTEGER)');
  const samples = sql.exec('SELECT * FROM samples ORDER BY at DESC').toArray();
  const [last = { at: -Infinity, revision: 0 }] = samples;
  if (revision > last.revision && now - last.at >= historyMs / SAMPLES_PER_PERIOD)
    sql.exec('INSERT INTO samples VALUES (?, ?)', now, revision);
  const due = samples.find(({ at }) => at <= now - historyMs);
  if (due) sql.exec('DELETE FROM samples WHERE at < ?', due.at);
  return due?.revision ?? 0;
}
