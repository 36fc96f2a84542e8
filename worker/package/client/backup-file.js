// Checks and reads the backup file that a store is restored from.

import { Code, EtcdError } from './error.js';
import { shown } from './options.js';

/** @typedef {{ size: number, read(at: number, count: number): Uint8Array }} BackupFile */

/** @param {unknown} file */
export function checkBackup(file) {
  const isFile =
    [ReadableStream, Blob, ArrayBuffer].some((kind) => file instanceof kind) ||
    ArrayBuffer.isView(file);
  if (!isFile)
    throw new TypeError(
      `a backup is a stream, a Blob or bytes, and not ${shown(file)}; Readable.toWeb converts a stream of Node`,
    );
}

/**
 * Returns a function that reads the next part of the backup. The checksum is at the end of the
 * file, so a wrong one fails only one of the last reads.
 *
 * @param {Awaited<ReturnType<typeof import('../generated/kvorum_sidecar.js').instantiate>>} sidecar
 * @param {BackupFile} file
 */
export function backupReader({ BackupReader }, file) {
  const reader = refusing(() => new BackupReader(file, true));
  if (!reader.hasChecksum) {
    throw new EtcdError(
      Code.InvalidArgument,
      'the backup is refused: it has no checksum, so it is cut off or not from `snapshot save`',
    );
  }
  return () => refusing(() => reader.nextPart());
}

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
