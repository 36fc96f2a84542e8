// Replaces a store's data by a backup file, or by a moment of an archive. Both are read whole before
// the store is touched.

import { Code, EtcdError } from '../error.js';
import { sidecarFor } from './archive.js';
import { readAll } from './calls.js';
import { newFields, writeFields } from './record.js';
import { memberOptions, openFiles } from './running.js';
import { loadMember, loadSidecar } from './shared.js';

/** The size of a backup file. Objects share 128 MB of memory, and a restore makes several copies. */
const BACKUP_BYTES = 16 * 1024 * 1024;
/** A backup is whole sectors, and their SHA-256. */
const [SECTOR_BYTES, CHECKSUM_BYTES] = [512, 32];

/** @param {ReadableStream} stream @returns {Promise<Uint8Array>} */
export async function readBackup(stream) {
  const file = await readAll(stream, BACKUP_BYTES);
  if (!file) {
    throw new EtcdError(Code.ResourceExhausted, `a store restores a backup of at most ${BACKUP_BYTES} bytes: restore this one to a server`);
  }
  // The module also reads a database without a checksum, and would take a file that is cut off for one.
  if (file.size % SECTOR_BYTES !== CHECKSUM_BYTES) {
    throw new EtcdError(Code.InvalidArgument, 'the backup is refused: it does not end with a checksum, so it is cut off or is no backup');
  }
  const [sidecar, bytes] = await Promise.all([loadSidecar(), file.arrayBuffer()]);
  try {
    return sidecar.readBackup(new Uint8Array(bytes));
  } catch (error) {
    throw new EtcdError(Code.InvalidArgument, `the backup is refused: ${/** @type {Error} */ (error).message}`);
  }
}

/** @param {Parameters<typeof sidecarFor>} archive @returns {Promise<Uint8Array>} */
export async function readArchive(...archive) {
  const [backup] = await (await sidecarFor(...archive)).restore(true);
  if (!backup) throw new EtcdError(Code.NotFound, `the archive has nothing of store ${JSON.stringify(archive[2])}`);
  return backup;
}

/**
 * Returns the function that replaces the files of a stopped member, all or none of them.
 *
 * @param {ObjectState} ctx
 * @param {string} name
 * @param {import('./options.js').Settings} settings
 * @param {Uint8Array} backup
 */
export async function replacement(ctx, name, settings, backup) {
  // The memory of an instance never shrinks, so the restore has one of its own.
  const wasm = await loadMember();
  return () => ctx.storage.transactionSync(() => {
    const files = openFiles(ctx);
    for (const file of files.names()) files.remove(file);
    const fields = writeFields(ctx, newFields(name));
    wasm.restore(memberOptions(fields, settings), wasm.Disk.onFiles(files), backup);
  });
}
