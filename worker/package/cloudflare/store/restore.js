// Replaces a store's data by a backup file, or by a moment of an archive. The new store's file is
// written in parts beside the old one, which serves meanwhile. One transaction then swaps them.

/// <reference path="../platform.d.ts" />

import { Code, EtcdError } from '../../client/error.js';
import { RESTORED_FILE } from '../../generated/constants.js';
import { sidecarFor } from './archive.js';
import { newFields, replaceFields, schemaOf } from './record.js';
import { memberOptions, openFiles } from './running.js';
import { loadMember, loadSidecar } from '../object/modules.js';

/** The files of a restore under way. */
const BACKUP = 'incoming-backup';
const STORE = 'incoming-store';

/** @typedef {import('../../generated/kvorum_worker.js').Restore} Restore */
/** @typedef {import('../object/files.js').SqlFiles} SqlFiles */
/** @typedef {(store: Restore, files: SqlFiles) => Promise<void>} Source */

/** @param {ObjectState} ctx @param {ReadableStream<Uint8Array>} stream @returns {Source} */
export const fromBackup = (ctx, stream) => async (store, files) => {
  // The format needs random access, so the stream goes to a file first.
  const file = files.open(BACKUP);
  let size = 0;
  for await (const bytes of /** @type {any} */ (stream)) size += file.write(bytes, { at: size });
  file.flush();
  /** @param {number} at @param {number} count */
  const read = (at, count) => {
    const bytes = new Uint8Array(count);
    return bytes.subarray(0, file.read(bytes, { at }));
  };
  const { BackupReader } = await loadSidecar();
  const reader = refusing(() => new BackupReader({ size, read }, true));
  if (!reader.hasChecksum) {
    throw new EtcdError(
      Code.InvalidArgument,
      'the backup is refused: it has no checksum, so it is cut off or not from `snapshot save`',
    );
  }
  const next = () => refusing(() => reader.nextPart());
  for (let part = next(); part; part = next()) {
    try {
      store.add(part);
    } catch (error) {
      // A wrong checksum, which the last part finds, explains a bad row better.
      while (next());
      throw error;
    }
    await ctx.storage.sync();
  }
};

/** @template T @param {() => T} read */
function refusing(read) {
  try {
    return read();
  } catch (error) {
    throw new EtcdError(
      Code.InvalidArgument,
      `the backup is refused: ${/** @type {Error} */ (error).message}`,
    );
  }
}

/** @param {Parameters<typeof sidecarFor>} archive @returns {Source} */
export const fromArchive =
  (...archive) =>
  async (store) => {
    if (await (await sidecarFor(...archive)).restore(true, store)) return;
    throw new EtcdError(
      Code.NotFound,
      `the archive has nothing of store ${JSON.stringify(archive[2])}`,
    );
  };

/**
 * Removes the files of a restore that has failed, or was cut off. A store that did not exist before
 * must not begin to cost, so its tables go once they are swept.
 *
 * @param {import('./running.js').Parts} parts
 */
export function removeIncoming({ ctx, tables, upkeep }) {
  if (!tables.exist && !schemaOf(ctx, 'kvorum_files')) return;
  const files = openFiles(tables.create());
  for (const name of files.names()) if (name === BACKUP || name === STORE) files.remove(name);
  if (tables.hasGarbage || files.names().length > 0 || schemaOf(ctx, 'kvorum_store')) return;
  tables.drop();
  // The table `_cf_METADATA` has only the alarm. Any other is the application's.
  const others = "SELECT 1 FROM sqlite_master WHERE name != '_cf_METADATA'";
  if (ctx.storage.sql.exec(others).toArray().length > 0) return;
  ctx.storage.deleteAlarm();
  ctx.storage.deleteAll();
  upkeep.reset();
}

/**
 * Writes the new store's file. Returns the function that puts it in place of the files of a stopped
 * member, all or none of them.
 *
 * @param {import('./running.js').Parts} parts
 * @param {string} name
 * @param {import('./options.js').Settings} settings
 * @param {Source} source
 */
export async function replacement(parts, name, settings, source) {
  const { ctx, tables } = parts;
  // The memory of an instance never shrinks, so the restore has one of its own.
  const wasm = await loadMember();
  const fields = newFields(name);
  const options = memberOptions(fields, settings);
  removeIncoming(parts);
  const incoming = openFiles(tables.create());
  const store = new wasm.Restore(options, wasm.Disk.onFiles({ open: () => incoming.open(STORE) }));
  /** @type {bigint} */
  let digest;
  try {
    await source(store, incoming);
    digest = store.finish();
  } catch (error) {
    removeIncoming(parts);
    throw error;
  }
  return () =>
    ctx.storage.transactionSync(() => {
      const files = openFiles(tables);
      for (const file of files.names()) if (file !== STORE) files.remove(file);
      files.rename(STORE, RESTORED_FILE);
      replaceFields(ctx, fields);
      wasm.beginLog(options, wasm.Disk.onFiles(files), digest);
    });
}
