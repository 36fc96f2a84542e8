// Restores and deletions, which end a store's history. They run one after the other. Each holds the
// writes back (ending.js), archives the last changes, stops the member, replaces or deletes the
// data, and closes all sockets.

import { Code, EtcdError } from '../../client/error.js';
import { lacksSqlite } from '../object/platform-errors.js';
import { settlesWithin } from '../object/timeout.js';
import { noArchive } from './archive.js';
import { NEEDS_UPLOAD, answered, refusal } from './calls.js';
import { Ending } from './ending.js';
import { settingsOf } from './options.js';
import { readFields } from './record.js';
import {
  fromArchive,
  fromBackup,
  removeIncoming,
  replacement,
  revisionAfterExpiry,
} from './restore.js';
import { RESTORED } from './skipped-revisions.js';
import { closeSocket } from './sockets.js';
import { transfer } from './transfers.js';

/** @import { ReplaceOptions, RestoreOptions } from '../index.js' */
/** @import { Answer, Caller } from './calls.js' */
/** @import { Replaced, Source } from './restore.js' */
/** @import { Parts } from './running.js' */
/** @import { Application, Starter } from './starter.js' */

/** @typedef {(replaced: Replaced) => unknown} Work what ends a history */

/** The error for the sockets of a deleted store. After its code, `live()` ends. */
const DELETED = { code: Code.NotFound, text: 'kvorum: the store was deleted' };
const RESTARTED = { code: Code.Unavailable, text: 'kvorum: the store has restarted' };
/**
 * How long a restore waits for the keys of presence in the backup to be deleted. It needs a
 * timeout, because a following restore blocks that deletion.
 */
const PRESENCE_WAIT_MS = 2000;

export class Histories {
  #parts;
  #application;
  #starter;
  /**
   * The last restore or deletion in the queue, while any is running or waiting.
   *
   * @type {Promise<unknown> | undefined}
   */
  #replacing;
  #deletions = new Ending();

  /**
   * @param {Parts} parts
   * @param {Application} application
   * @param {Starter} starter
   */
  constructor(parts, application, starter) {
    this.#parts = parts;
    this.#application = application;
    this.#starter = starter;
  }

  /** Whether a restore or a deletion is running or waiting. */
  get isBusy() {
    return Boolean(this.#replacing);
  }

  get isDeleting() {
    return Boolean(this.#deletions.pending);
  }

  /**
   * Makes a caller from outside the Worker wait for pending deletions. Served now, its `live()`
   * would be ended for good by the deletion.
   *
   * @param {Caller} caller
   */
  async awaitDeletions({ prefix }) {
    if (prefix !== undefined) await this.#deletions.passed();
  }

  /**
   * @param {string} store
   * @param {ReadableStream} file
   * @param {RestoreOptions} [options]
   */
  restoreBackup(store, file, options) {
    return this.#inTurn((release) =>
      this.#restore(store, fromBackup(this.#parts.ctx, file), release, options),
    );
  }

  /**
   * @param {string} store
   * @param {string} from
   * @param {string} moment
   * @param {RestoreOptions & { users?: string }} [options]
   */
  restoreArchive(store, from, moment, options) {
    return this.#inTurn(async (release) => {
      const { archive } = settingsOf(this.#application.options(from));
      if (!archive) throw noArchive(from);
      const failure = await this.#uploadChanges();
      // Fail if the upload has failed: a revision that is not in the archive would be taken from an
      // earlier history.
      if (failure && from === store && Number(moment) > 0)
        throw new Error(`${failure}; ${NEEDS_UPLOAD}`);
      return this.#restore(
        store,
        fromArchive(this.#application.env(), archive, from, moment, options?.users),
        release,
        options,
      );
    });
  }

  /** @param {ReplaceOptions} [options] */
  destroy(options) {
    const admit = this.#deletions.begin();
    const deleteAll = () => {
      this.#parts.tables.forget();
      return this.#parts.alarm.deleteAll();
    };
    return this.#inTurn(async () => {
      const archiveError = await this.#archiveHistory(options);
      await this.#endHistory(DELETED, deleteAll);
      return { archiveError };
    }).finally(admit);
  }

  /**
   * Tries to archive all changes, and returns the reason if that fails, also if the store cannot start.
   *
   * @returns {Promise<string | undefined>}
   */
  async #uploadChanges() {
    if (!this.#archiveOptions()) return undefined;
    // Reserve the memory before starting the member, which could be evicted during that wait.
    return transfer(this.#parts, 'upload', async () => {
      const running = await this.#starter.runIfExists().catch((error) => refusal(error).text);
      if (typeof running !== 'object') return running;
      // Force an upload, because the archive may have been configured after the store's last
      // change.
      if ((await running.revision().catch(() => Infinity)) > 1) running.archive?.onChange();
      const failure = await running.archive?.uploadChanges();
      if (!running.isLost) return failure;
      throw new EtcdError(RESTARTED.code, `${RESTARTED.text}; nothing was changed`);
    });
  }

  /**
   * Returns the option `archive` without validating the options, so that an error in another one
   * does not turn the archive off.
   */
  #archiveOptions() {
    const fields = readFields(this.#parts.ctx);
    try {
      return (fields && this.#application.options(fields.name).archive) || undefined;
    } catch {
      // `options()` has thrown. A scheduled upload still shows that the store has an archive.
      return fields?.uploadAt ? { required: !fields.isArchiveOptional } : undefined;
    }
  }

  /**
   * Archives the store's data before it is replaced or deleted. Returns the reason if the archive
   * lacks the last changes, and may do so.
   *
   * @param {ReplaceOptions} [options]
   */
  async #archiveHistory({ force = false } = {}) {
    const failure = await this.#uploadChanges();
    if (failure && !force && this.#archiveOptions()?.required !== false) {
      throw new Error(
        `kvorum: the store's archive lacks the last changes: ${failure}; nothing was changed. ` +
          'To give up these changes, repeat the call with { force: true }',
      );
    }
    return failure;
  }

  /**
   * Replaces or deletes the store's data.
   *
   * @param {Answer} reason
   * @param {Work} work
   */
  #endHistory(reason, work) {
    return this.#parts.reactionCalls.endHistory(() => this.#whileStopped(reason, work));
  }

  /**
   * Replaces the store's data. The old member runs until then, because only it knows its revision.
   *
   * @param {Work} replace
   */
  #replace(replace) {
    return this.#parts.resident.hold(async () => {
      if (!this.#starter.defect && !readFields(this.#parts.ctx))
        return this.#endHistory(RESTORED, () => replace({ revision: 1 }));
      // A store that cannot start must still be restored.
      const hasReplayed = await this.#starter
        .runIfExists()
        .then((running) => running && revisionAfterExpiry(running))
        .catch(() => undefined);
      return this.#endHistory(RESTORED, ({ revision, auth }) =>
        replace({ revision: hasReplayed && revision, auth }),
      );
    });
  }

  /**
   * Runs a restore or a deletion after the earlier ones. Writes wait from now on.
   *
   * @param {(release: () => void) => Promise<object>} work may release the writes before it ends
   */
  async #inTurn(work) {
    if (this.#starter.defect && lacksSqlite(this.#starter.defect.cause))
      return refusal(this.#starter.defect);
    const release = this.#parts.ending.begin();
    this.#starter.running?.dismissConsoles();
    const answer = Promise.resolve(this.#replacing)
      .then(() => answered(() => work(release)))
      .finally(() => {
        if (this.#replacing === answer) this.#replacing = undefined;
        release();
      });
    this.#replacing = answer;
    return answer;
  }

  /**
   * @param {string} name
   * @param {Source} source
   * @param {() => void} release
   * @param {RestoreOptions} [options]
   */
  async #restore(name, source, release, options) {
    const settings = settingsOf(this.#application.options(name));
    const archiveError = await transfer(this.#parts, 'restore', async () => {
      const replace = await replacement(this.#parts, name, settings, source, options);
      try {
        const failure = await this.#archiveHistory(options);
        await this.#replace(replace);
        return failure;
      } catch (error) {
        removeIncoming(this.#parts);
        throw error;
      }
    }).finally(() => this.#parts.upkeep.review());
    release();
    const revision = await this.#parts.resident.hold(async () => {
      const running = await this.#starter.run(name);
      // Schedule an upload, so that the newest state in the archive is that of the restored
      // history.
      running.archive?.onChange();
      const restored = await revisionAfterExpiry(running);
      // If this fails, the keys of presence are deleted when the next client arrives, or when their
      // lease expires.
      await settlesWithin(running.presences.dropRestored(), PRESENCE_WAIT_MS);
      return restored;
    });
    // Ignore a failure, because the alarm retries the upload.
    await this.#uploadChanges().catch(() => {});
    return { revision, archiveError };
  }

  /**
   * Stops the member, runs `work` while all other events are blocked, and closes all sockets with
   * `reason`.
   *
   * @param {Answer} reason
   * @param {Work} work
   */
  async #whileStopped(reason, work) {
    // Return the error instead of throwing it. Thrown inside `blockConcurrencyWhile`, it would
    // reset the object, and its message would be lost.
    const failure = await this.#parts.ctx.blockConcurrencyWhile(async () => {
      await this.#starter.started?.catch(() => undefined);
      const { running } = this.#starter;
      const host = running?.isLost ? undefined : running?.host;
      const replaced = { revision: host?.revision, auth: host?.storedAuth };
      this.#starter.stop();
      const error = await (async () => work(replaced))().then(
        () => undefined,
        (thrown) => thrown,
      );
      if (!error) this.#starter.defect = undefined;
      this.#parts.upkeep.reset();
      await this.#parts.upkeep.load();
      for (const socket of this.#parts.ctx.getWebSockets())
        closeSocket(socket, error ? RESTARTED : reason);
      return error;
    });
    if (failure) throw failure;
  }
}
