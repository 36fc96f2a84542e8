// Measures the free space of a file system.

import { statfsSync } from 'node:fs';

/**
 * The bytes that this user may still write to the disk of a directory; `undefined` if the runtime or the file
 * system does not tell.
 * @param {string} path
 */
export function freeBytes(path) {
  try {
    const { bavail, blocks, bsize } = statfsSync(path);
    return blocks * bsize > 0 ? bavail * bsize : undefined;
  } catch {
    return undefined;
  }
}
