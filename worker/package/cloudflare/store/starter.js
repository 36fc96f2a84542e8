// Starts and stops the member of a store's object.
//
//   stopped ── run() ──► starting ──► running
//      ▲                    │ fails      │ stop(), or run() after the member was lost
//      └────────────────────┴────────────┘

import { lacksSqlite } from '../object/platform-errors.js';
import { settingsOf } from './options.js';
import { migrate, readFields } from './record.js';
import { removeIncoming } from './restore.js';
import { Running } from './running.js';

/** @import { Parts } from './running.js' */

/**
 * @typedef {object} Application what a subclass of `Store` may override, so each use reads it anew
 * @property {import('../index.js').Store['options']} options
 * @property {() => Record<string, any>} env
 */

const NO_SQLITE =
  'kvorum: the class of a store needs SQLite: in wrangler.jsonc, give it "storage": "sqlite" in ' +
  'exports, or list it in new_sqlite_classes of a migration. The storage of a class cannot be ' +
  'changed, so give the class another name';

/**
 * Brings the object's tables to the present format. Returns the reason if no store can run there.
 *
 * @param {ObjectState} ctx
 */
export function prepare(ctx) {
  try {
    ctx.storage.sql.exec('SELECT 1');
  } catch (cause) {
    return lacksSqlite(cause) ? new Error(NO_SQLITE, { cause }) : /** @type {Error} */ (cause);
  }
  try {
    migrate(ctx);
  } catch (error) {
    return /** @type {Error} */ (error);
  }
  return undefined;
}

export class Starter {
  /**
   * The store while its member runs.
   *
   * @type {Running | undefined}
   */
  running;
  /** The reason why no store can run in this object, as `prepare` has returned it. */
  defect;
  /**
   * Resolves to `running`. Set unless the member is stopped.
   *
   * @type {Promise<Running> | undefined}
   */
  started;
  #parts;
  #application;
  #isReplacing;

  /**
   * @param {Parts} parts
   * @param {Application} application
   * @param {Error | undefined} defect
   * @param {() => boolean} isReplacing whether a restore may be writing its files, which a start
   *   would otherwise remove as left over
   */
  constructor(parts, application, defect, isReplacing) {
    this.#parts = parts;
    this.#application = application;
    this.defect = defect;
    this.#isReplacing = isReplacing;
  }

  /** Whether the member is starting or running, so that `run` would not start it. */
  get isStarted() {
    return Boolean(this.started) && !this.running?.isLost;
  }

  /**
   * Starts the member unless it runs.
   *
   * @param {string} name
   */
  run(name) {
    if (this.running?.isLost) this.stop();
    if (this.started) return this.started;
    // Retry a preparation that has failed, because the platform's errors can be temporary, such as
    // that for a daily limit.
    this.defect &&= prepare(this.#parts.ctx);
    if (this.defect) throw this.defect;
    const settings = settingsOf(this.#application.options(name));
    if (!this.#isReplacing()) removeIncoming(this.#parts);
    const started = Running.start(this.#parts, name, settings).then(
      (running) => (this.running = running),
    );
    started.catch(() => {
      if (this.started === started) this.started = undefined;
    });
    this.started = started;
    return started;
  }

  /** Like `run`, but starts no store that has never been written. */
  async runIfExists() {
    const fields = this.running?.fields ?? readFields(this.#parts.ctx);
    return fields ? this.run(fields.name) : this.started;
  }

  stop() {
    this.running?.stop();
    this.running = undefined;
    this.started = undefined;
  }
}
