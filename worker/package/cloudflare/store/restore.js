// Replaces a store's data by a backup file, or by a moment of an archive. The new store's file is
// written in parts while the old store keeps serving. One transaction then swaps them.

/// <reference path="../platform.d.ts" />

import { backupReader } from '../../client/backup-file.js';
import { isKind } from '../../client/error-kinds.js';
import { Code, EtcdError } from '../../client/error.js';
import { fields as fieldsOf } from '../../client/protobuf.js';
import { REAL_TIME } from '../../client/time.js';
import { RESTORED_FILE } from '../../generated/constants.js';
import { archivedTime, sidecarFor } from './archive.js';
import { newFields, readFields, replaceFields, schemaOf } from './record.js';
import { memberOptions, openFiles } from './running.js';
import { ROWS, Skips } from './skipped-revisions.js';
import { loadMember, loadSidecar } from '../object/modules.js';

/** @import { Restore } from '../../generated/kvorum_worker.js' */
/** @import { EventLoop } from '../object/event-loop.js' */
/** @import { SqlFiles } from '../object/files.js' */
/** @import { Parts, Running } from './running.js' */

/** The names of the temporary files of a restore. */
const BACKUP = 'incoming-backup';
const STORE = 'incoming-store';
/** The most that one step writes, unless a single row is larger. */
const STEP_BYTES = 256 * 1024;
const STEP_ROWS = 250;
/** The cache of the new file, which also bounds the pages of one commit. */
const CACHE_BYTES = 1024 * 1024;
/**
 * A restore fails if its stream sends nothing for this long. It needs a timeout, because other
 * restores and `destroy` wait for it.
 */
const STALL_MS = 30_000;
const STALLED = `kvorum: the stream of the backup has sent nothing for ${STALL_MS / 1000} s; nothing was changed, try again`;
const AUTH_UNKNOWN =
  'could not start, and is restored without authentication. If it had users, add them again';

/** @typedef {Pick<Restore, 'add' | 'restart'>} Sink */
/** @typedef {(store: Sink, files: SqlFiles, loop: EventLoop) => Promise<void>} Source */
/**
 * @typedef {object} Replaced what the old member knew when it stopped; nothing if it cannot start
 * @property {number} [revision]
 * @property {Uint8Array} [auth] its users and roles
 */

/** @param {ObjectState} ctx @param {ReadableStream<Uint8Array>} stream @returns {Source} */
export const fromBackup = (ctx, stream) => async (store, files, loop) => {
  // The format needs random access, so the stream goes to a file first.
  const file = files.open(BACKUP);
  let size = 0;
  for await (let bytes of piecesOf(stream)) {
    while (bytes.length > 0) {
      const written = file.write(bytes.subarray(0, STEP_BYTES - (size % STEP_BYTES)), { at: size });
      [size, bytes] = [size + written, bytes.subarray(written)];
      if (size % STEP_BYTES > 0) continue;
      file.flush();
      await ctx.storage.sync();
      await loop.nextStep();
    }
  }
  file.flush();
  /** @param {number} at @param {number} count */
  const read = (at, count) => {
    const bytes = new Uint8Array(count);
    return bytes.subarray(0, file.read(bytes, { at }));
  };
  const last = await addAllButLast(ctx, loop, store, { size, read });
  if (last) await addInSteps(loop, store, last);
  await ctx.storage.sync();
};

/**
 * Adds all parts of a backup but the last, which it returns. The reader's wasm instance can then be
 * garbage collected before the store loads the leases in that part.
 *
 * @param {ObjectState} ctx
 * @param {EventLoop} loop
 * @param {Sink} store
 * @param {{ size: number, read(at: number, count: number): Uint8Array }} file
 */
async function addAllButLast(ctx, loop, store, file) {
  const next = backupReader(await loadSidecar(), file);
  let part = next();
  for (let following; part && (following = next()); part = following) {
    try {
      await addInSteps(loop, store, part);
    } catch (error) {
      // Read on to the checksum at the end. If that is wrong, it explains the failure better than a
      // bad row does.
      while (next()) await loop.nextStep();
      throw error;
    }
    await ctx.storage.sync();
  }
  return part;
}

/**
 * Yields the pieces of a stream, and fails if it stalls.
 *
 * @param {ReadableStream<Uint8Array>} stream
 */
async function* piecesOf(stream) {
  const reader = stream.getReader();
  /** @type {any} */
  let timer;
  try {
    for (;;) {
      /** @type {ReadableStreamReadResult<Uint8Array>} */
      const { done, value } = await new Promise((resolve, reject) => {
        timer = REAL_TIME.setTimeout(
          () => reject(new EtcdError(Code.DeadlineExceeded, STALLED)),
          STALL_MS,
        );
        reader.read().then(resolve, reject);
      });
      REAL_TIME.clearTimeout(timer);
      if (done) return;
      yield value;
    }
  } finally {
    REAL_TIME.clearTimeout(timer);
    // Do not await the cancellation, because the source of a stalled stream may never confirm it.
    reader.cancel().catch(() => {});
  }
}

/**
 * Adds a `HistoryPartResponse` in several steps, and lets other calls run before each step and
 * after the last. It can be split, because any run of its fields is a valid message too. The last
 * part of a backup has no rows, and so is not split.
 *
 * @param {EventLoop} loop
 * @param {Sink} store
 * @param {Uint8Array} part
 */
async function addInSteps(loop, store, part) {
  let [start, end, rows] = [0, 0, 0];
  for (const { number, whole } of fieldsOf(part)) {
    end += whole.length;
    if (number === ROWS) rows += 1;
    if (end === part.length || rows === STEP_ROWS || (rows > 0 && end - start >= STEP_BYTES)) {
      await loop.nextStep();
      store.add(part.subarray(start, end));
      [start, rows] = [end, 0];
    }
  }
  await loop.nextStep();
}

/**
 * @param {Record<string, any>} env
 * @param {import('./archive.js').Settings} settings
 * @param {string} name the store whose archive it is
 * @param {string} moment `true`, a revision or a time, perhaps followed by ` during TIME`
 * @param {string} [users] whose users to restore
 * @returns {Source}
 */
export const fromArchive = (env, settings, name, moment, users) => async (store, _, loop) => {
  const [at, during] = moment.split(' during ');
  const sidecar = await sidecarFor(env, settings, name, at, users);
  const inSteps = {
    restart: () => store.restart(),
    // The part is a view of the sidecar's memory, and valid only during the call.
    add: (/** @type {Uint8Array} */ part) => addInSteps(loop, store, part.slice()),
  };
  const time = during && (await archivedTime(env, settings, name, Date.parse(during)));
  if (await sidecar.restoreStore(inSteps, time)) return;
  throw new EtcdError(Code.NotFound, `the archive has nothing of store ${JSON.stringify(name)}`);
};

/**
 * Returns the revision of a restored store, once its overdue keys have expired. It retries after a
 * timeout, because expiring very many keys takes longer than one request may wait.
 *
 * @param {Running} running
 */
export async function revisionAfterExpiry(running) {
  for (;;) {
    try {
      return await running.revision();
    } catch (error) {
      if (
        !running.host.runs ||
        !isKind(error, 'Timeout', 'TimeoutLeaderFail', 'TimeoutConnectionLost')
      )
        throw error;
    }
  }
}

/**
 * Removes the files of a failed or interrupted restore. If the store did not exist before, its
 * tables are dropped too, once they are swept, so that it causes no storage costs.
 *
 * @param {Parts} parts
 */
export function removeIncoming({ ctx, tables, upkeep, alarm }) {
  if (!tables.exist && !schemaOf(ctx, 'kvorum_files')) return;
  const files = openFiles(tables.create());
  for (const name of files.names()) if (name === BACKUP || name === STORE) files.remove(name);
  if (tables.hasGarbage || files.names().length > 0 || schemaOf(ctx, 'kvorum_store')) return;
  tables.drop();
  // Delete all storage only if the application has no tables. `_cf_METADATA` is the platform's, and
  // holds only the alarm.
  const others = "SELECT 1 FROM sqlite_master WHERE name != '_cf_METADATA'";
  if (ctx.storage.sql.exec(others).toArray().length > 0) return;
  alarm.deleteAll();
  upkeep.reset();
}

/**
 * Writes the new store's file. Returns a function that completes it, and atomically swaps it for
 * the old files. The member must be stopped for that.
 *
 * @param {Parts} parts
 * @param {string} name
 * @param {import('./options.js').Settings} settings
 * @param {Source} source
 * @param {import('../index.js').RestoreOptions} [asked]
 */
export async function replacement(parts, name, settings, source, { keepAuth = true } = {}) {
  const { ctx, tables, loop } = parts;
  // The memory of an instance never shrinks, so the restore has one of its own.
  const wasm = await loadMember();
  const fields = newFields(name);
  const options = memberOptions(fields, settings);
  removeIncoming(parts);
  const incoming = openFiles(tables.create());
  incoming.quotaBytes = settings.limits.quotaBytes;
  const store = new wasm.Restore(
    { ...options, cacheBytes: CACHE_BYTES },
    wasm.Disk.onFiles({ open: () => incoming.open(STORE) }),
  );
  const skips = new Skips(store, readFields(ctx)?.skipped);
  try {
    await source(skips, incoming, loop);
  } catch (error) {
    removeIncoming(parts);
    throw error;
  }
  return (/** @type {Replaced} */ { revision, auth }) => {
    fields.skipped = skips.skipUsed(revision);
    if (keepAuth && auth) store.keepAuth(auth);
    if (keepAuth && !revision && !store.hasAuth())
      console.warn(`kvorum: store ${JSON.stringify(name)} ${AUTH_UNKNOWN}`);
    const digest = store.finish();
    ctx.storage.transactionSync(() => {
      const files = openFiles(tables);
      for (const file of files.names()) if (file !== STORE) files.remove(file);
      files.rename(STORE, RESTORED_FILE);
      replaceFields(ctx, fields);
      wasm.beginLog(options, wasm.Disk.onFiles(files), digest);
    });
  };
}
