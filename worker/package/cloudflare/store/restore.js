// Replaces a store's data by a backup file, or by a moment of an archive. The new store's file is
// written in parts beside the old one, which serves meanwhile. One transaction then swaps them.

/// <reference path="../platform.d.ts" />

import { Code, EtcdError } from '../../client/error.js';
import { RESTORED_FILE } from '../../generated/constants.js';
import { sidecarFor } from './archive.js';
import { newFields, readFields, writeFields } from './record.js';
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

/** Removes the files of a restore that has failed, or was cut off. @param {ObjectState} ctx */
export function removeIncoming(ctx) {
  const files = openFiles(ctx);
  for (const name of [BACKUP, STORE]) files.remove(name);
}

/**
 * Writes the new store's file. Returns the function that puts it in place of the files of a stopped
 * member, all or none of them.
 *
 * @param {ObjectState} ctx
 * @param {string} name
 * @param {import('./options.js').Settings} settings
 * @param {Source} source
 */
export async function replacement(ctx, name, settings, source) {
  // The memory of an instance never shrinks, so the restore has one of its own.
  const wasm = await loadMember();
  const fields = newFields(name);
  const options = memberOptions(fields, settings);
  removeIncoming(ctx);
  const incoming = openFiles(ctx);
  const store = new wasm.Restore(options, wasm.Disk.onFiles({ open: () => incoming.open(STORE) }));
  /** @type {bigint} */
  let digest;
  try {
    await source(store, incoming);
    digest = store.finish();
  } catch (error) {
    removeIncoming(ctx);
    // A store that did not exist before must not begin to cost.
    if (!readFields(ctx)) await ctx.storage.deleteAll();
    throw error;
  }
  return () =>
    ctx.storage.transactionSync(() => {
      const files = openFiles(ctx);
      for (const file of files.names()) if (file !== STORE) files.remove(file);
      files.rename(STORE, RESTORED_FILE);
      writeFields(ctx, fields);
      wasm.beginLog(options, wasm.Disk.onFiles(files), digest);
    });
}
