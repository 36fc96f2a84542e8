// The alarm of a subclass that has a method `alarm`. An object has only one alarm, so the alarm
// methods of `ctx.storage` are replaced by ones that keep the subclass's time in a table. The
// object's alarm is set to the earlier of the two times.

import { schemaOf } from './record.js';

/** @import { Alarm } from './alarm.js' */

/**
 * @typedef {{ isRetry?: boolean, retryCount?: number }} AlarmInfo
 * @typedef {(info?: AlarmInfo) => unknown} Handler
 * @typedef {{ at: number | null, attempts: number }} Row after an attempt, `at` is the time of the next
 */

/** The first delay and the number of retries for an alarm that fails. They match the platform's. */
const [RETRY_MS, RETRIES] = [2000, 6];

export class SubclassAlarm {
  #ctx;
  #alarm;
  #handler;
  /**
   * The cached row: null if no alarm was ever set, and undefined until it is read.
   *
   * @type {Row | null | undefined}
   */
  #row;
  /**
   * Runs the store's own alarm work, at most once. Set while an alarm is being handled.
   *
   * @type {(() => Promise<unknown>) | undefined}
   */
  ringStore;

  /** @param {ObjectState} ctx @param {Alarm} alarm @param {Handler} handler */
  constructor(ctx, alarm, handler) {
    this.#ctx = ctx;
    this.#alarm = alarm;
    this.#handler = handler;
    alarm.shareWith(this);
    ctx.storage.getAlarm = async () => (this.ringStore && this.#saved?.attempts ? null : this.at);
    ctx.storage.deleteAlarm = async () => {
      if (this.at !== null) this.#save({ at: null, attempts: 0 });
    };
    ctx.storage.setAlarm = async (time) => {
      const at = Number(time);
      if (!Number.isFinite(at) || at <= 0)
        throw new TypeError('setAlarm takes a Date, or a time in milliseconds since 1970');
      this.#save({ at, attempts: 0 });
      await this.#arm();
    };
  }

  get at() {
    return this.#saved?.at ?? null;
  }

  get #saved() {
    if (this.#row === undefined) {
      const read = () => this.#ctx.storage.sql.exec('SELECT * FROM kvorum_alarm').toArray()[0];
      this.#row = schemaOf(this.#ctx, 'kvorum_alarm') ? read() : null;
    }
    return this.#row;
  }

  /** Forgets the row, which a deletion may have removed. */
  reset() {
    this.#row = undefined;
  }

  /**
   * Handles the object's alarm.
   *
   * @param {object} object
   * @param {AlarmInfo | undefined} info none if a test runs the alarm ahead of its time
   * @param {() => Promise<unknown>} ringStore
   */
  async ring(object, info, ringStore) {
    const isDue = (this.at ?? Infinity) <= Date.now();
    const retryCount = this.#saved?.attempts ?? 0;
    if (isDue) {
      const at = retryCount < RETRIES ? Date.now() + RETRY_MS * 2 ** retryCount : null;
      this.#save({ at, attempts: retryCount + 1 });
    }
    /** @type {Promise<unknown> | undefined} */
    let rung;
    const once = (this.ringStore = () => (rung ??= ringStore()));
    try {
      if (isDue) {
        // Start the store's work now, so that it does not wait for the subclass. The `finally`
        // block throws its error.
        once().catch(() => {});
        await this.#handler.call(object, { ...info, isRetry: retryCount > 0, retryCount });
        if (this.#saved?.attempts) this.#save({ at: null, attempts: 0 });
      } else if (!info || this.#isWrapper) {
        await this.#handler.call(object, info);
      }
    } finally {
      this.ringStore = undefined;
      await once().finally(() => this.#arm());
    }
  }

  /**
   * Whether the subclass's method only wraps the store's own `alarm`, for example to log it. It
   * must then be called for every alarm.
   */
  get #isWrapper() {
    return !this.#saved && /\.alarm\b/.test(String(this.#handler));
  }

  async #arm() {
    if (this.at === null) return;
    await this.#alarm.load();
    this.#alarm.ringBy(this.at ?? Infinity);
  }

  /** @param {Row} row */
  #save(row) {
    const { sql } = this.#ctx.storage;
    sql.exec('CREATE TABLE IF NOT EXISTS kvorum_alarm (id INTEGER PRIMARY KEY, at, attempts)');
    sql.exec('INSERT OR REPLACE INTO kvorum_alarm VALUES (1, ?, ?)', row.at, row.attempts);
    this.#row = row;
  }
}
