// Records the revisions at which leases expired, until all reactions have handled them. etcd's
// events do not distinguish an expiry from a deletion.
//
// Each run of such revisions is a row of `kvorum_store`, so that a restore drops it. The row's `id`
// is the last revision negated, and its `record` is the first revision.

export class Expiries {
  #sql;
  /** The last revision of the newest row, or 0 if there is no row. */
  #newest = 0;

  /**
   * @param {ObjectState} ctx
   * @param {boolean} exists whether the store has its table
   */
  constructor(ctx, exists) {
    this.#sql = ctx.storage.sql;
    if (!exists) return;
    const [{ id }] = this.#sql.exec('SELECT min(id) AS id FROM kvorum_store').toArray();
    this.#newest = Math.max(-id, 0);
  }

  /** @param {number} first @param {number} last */
  add(first, last) {
    // Skip known revisions: replaying the log at a start reports their expiries again.
    if (last <= this.#newest) return;
    const record = `${Math.max(first, this.#newest + 1)}`;
    this.#sql.exec('INSERT INTO kvorum_store VALUES (?, ?)', -last, record);
    this.#newest = last;
  }

  /** @param {number} revision */
  has(revision) {
    if (revision > this.#newest) return false;
    const query = 'SELECT record FROM kvorum_store WHERE id <= ? ORDER BY id DESC LIMIT 1';
    return Number(this.#sql.exec(query, -revision).toArray()[0].record) <= revision;
  }

  /** @param {number} oldest the first revision that a reaction still needs */
  forgetBefore(oldest) {
    if (this.#newest === 0) return;
    this.#sql.exec('DELETE FROM kvorum_store WHERE id < 0 AND id > ?', -oldest);
    if (this.#newest < oldest) this.#newest = 0;
  }
}
