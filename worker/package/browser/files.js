// Directories of the origin's private file system.

/// <reference lib="dom" />

import { OpfsFiles, TAKEN, patiently } from './opfs.js';
import { ReopeningFiles } from './quota.js';
import { partsOf } from '../host/paths.js';

/**
 * The directory with this path, which by default is made if it is missing.
 *
 * @param {string} path
 */
export async function directoryOf(path, create = true) {
  let directory = await navigator.storage.getDirectory();
  for (const name of partsOf(path))
    directory = await directory.getDirectoryHandle(name, { create });
  return directory;
}

/** @param {FileSystemDirectoryHandle} directory */
export async function namesIn(directory) {
  const names = [];
  for await (const name of directory.keys()) names.push(name);
  return names;
}

/**
 * Opens a member's files, while it holds the lock file beside them. A Web Lock is not enough: after
 * site data is cleared, Chromium gives older and newer pages separate locks for the same files.
 *
 * @param {string} path
 * @param {{ whilePaused?: (work: () => Promise<void>) => Promise<void>, restores?: boolean }} [member]
 */
export async function openFiles(path, { whilePaused, restores } = {}) {
  const lock = await lockFile(path);
  try {
    const files = await OpfsFiles.open(await directoryOf(path), restores);
    const close = files.close.bind(files);
    files.close = () => close().then(() => lock?.close());
    return lock && whilePaused ? new ReopeningFiles(files, whilePaused) : files;
  } catch (error) {
    lock?.close();
    throw error;
  }
}

/** @param {string} path @returns {Promise<{ close(): void } | undefined>} */
async function lockFile(path) {
  const parts = partsOf(path);
  const name = `${parts.pop()}.lock`;
  const parent = await directoryOf(parts.join('/'));
  try {
    /** @type {any} */
    const file = await parent.getFileHandle(name, { create: true });
    return await patiently(() => file.createSyncAccessHandle());
  } catch (/** @type {any} */ error) {
    // A directory of an earlier release must open at a full quota, too.
    if (error.name === 'QuotaExceededError') return undefined;
    if (!TAKEN.includes(error.name)) throw error;
    throw new Error(`another tab has the files of ${path} open: switch to that tab, or close it`, {
      cause: error,
    });
  }
}
