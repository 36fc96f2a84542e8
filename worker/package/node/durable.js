// Makes files and directories outlast a power failure, in each runtime.

/// <reference types="node" />

import { closeSync, existsSync, fdatasyncSync, fsyncSync, mkdirSync, openSync } from 'node:fs';
import { dirname, resolve } from 'node:path';

import { builtin } from './builtin.js';
import { isPermitted } from './permissions.js';

/** Windows and some network file systems cannot sync a directory: they keep a name by themselves. */
export const NO_DIRECTORY_SYNC = ['EINVAL', 'ENOTSUP', 'ENOSYS', 'EPERM'];
/** `F_FULLFSYNC` in `sys/fcntl.h` of macOS. */
const FULL_SYNC = 51;

/** @type {((fd: number, command: number) => unknown) | undefined} */
let fcntl;

/**
 * Creates a directory and its missing parents, and syncs each of them into its parent.
 *
 * @param {string} path
 * @param {number} [mode]
 */
export function createDirectory(path, mode = 0o700) {
  const parents = [];
  for (let dir = resolve(path); dir !== dirname(dir) && !existsSync(dir); dir = dirname(dir)) {
    if (!isPermitted({ name: 'read', path: dirname(dir) })) break;
    parents.push(dirname(dir));
  }
  mkdirSync(path, { recursive: true, mode });
  // A user who may only add to a directory has no means to sync it.
  for (const parent of parents) syncDirectory(parent, ['EACCES']);
}

/**
 * Makes the names in a directory durable.
 *
 * @param {string} path
 * @param {string[]} harmless the codes of further errors to ignore
 */
export function syncDirectory(path, harmless = []) {
  if (process.platform === 'win32') return;
  let fd;
  try {
    fd = openSync(path, 'r');
    fsyncSync(fd);
    flushDrive(fd);
  } catch (/** @type {any} */ error) {
    if ([...NO_DIRECTORY_SYNC, ...harmless].includes(error.code)) return;
    const message = `cannot sync the directory ${path}: ${error.message}`;
    throw Object.assign(new Error(message, { cause: error }), { code: error.code });
  } finally {
    if (fd !== undefined) closeSync(fd);
  }
}

/**
 * Makes the contents of a file durable.
 *
 * @param {number} fd
 */
export function syncData(fd) {
  fdatasyncSync(fd);
  flushDrive(fd);
}

/**
 * Completes the sync of a file in Bun on macOS. There `fsync` and `fdatasync` leave the data in the
 * drive's cache, and Bun calls just these: `fdatasync` in
 * https://github.com/oven-sh/bun/blob/main/src/sys/lib.rs. Node and Deno use `F_FULLFSYNC`.
 *
 * @param {number} fd
 */
export function flushDrive(fd) {
  if (process.platform !== 'darwin' || !process.versions.bun) return;
  // Some file systems refuse this call, and then the plain sync is all that there is:
  // https://github.com/libuv/libuv/pull/1580
  (fcntl ??= loadFcntl())(fd, FULL_SYNC);
}

/** @returns {NonNullable<typeof fcntl>} */
function loadFcntl() {
  try {
    const { dlopen } = /** @type {any} */ (builtin('bun:ffi'));
    const signature = { args: ['i32', 'i32'], returns: 'i32' };
    return dlopen('/usr/lib/libSystem.B.dylib', { fcntl: signature }).symbols.fcntl;
  } catch (/** @type {any} */ error) {
    console.warn(
      `kvorum: a power failure may lose acknowledged writes, because bun:ffi fails (${error.message}): allow it, or use Node or Deno`,
    );
    return () => {};
  }
}
