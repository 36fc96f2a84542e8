// Measures the free space of a file system.

import { statfsSync } from 'node:fs';

import { isPermitted } from './permissions.js';

/**
 * The bytes that this user may still write to the disk of a directory; `undefined` if the runtime or the file
 * system does not tell.
 * @param {string} path
 */
export function freeBytes(path) {
  try {
    if (!isPermitted({ name: 'sys', kind: 'statfs' })) return undefined;
    // Bun 1.3 cuts plain numbers to 32 bits: https://github.com/oven-sh/bun/issues/31510
    const { bavail, blocks, bsize } = statfsSync(path, { bigint: true });
    // ramfs has no size, nor has any disk in Bun 1.3 on Intel Macs:
    // https://github.com/oven-sh/bun/issues/31133
    return blocks * bsize > 0 && bavail >= 0 ? Number(bavail * bsize) : undefined;
  } catch {
    return undefined;
  }
}
