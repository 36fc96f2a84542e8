// Gives a member's directory one owner.
//
//   lock       a file that the owner has locked, as `kvorum server` does. It is never removed.
//   lock/      instead, if the owner cannot lock files: a folder of claims (`claims.js`). Since it has
//              the same name, the two kinds of owners exclude each other.
//   lock-PID   names the owner, for messages. It has a byte, because release 0.6.0 takes an empty
//              one for a lock.

import {
  closeSync,
  fsyncSync,
  ftruncateSync,
  mkdirSync,
  openSync,
  readdirSync,
  rmSync,
  rmdirSync,
  statSync,
} from 'node:fs';
import { join } from 'node:path';
import { getEnvironmentData, isMainThread, setEnvironmentData } from 'node:worker_threads';

import { Code, EtcdError } from '../client/error.js';
import { tryClaim } from './claims.js';
import { tryLock, whyNoLocks } from './file-lock.js';
import { NODE_TIMERS } from './timers.js';

/** Claims that meet may all lose. They try again after random pauses. */
const CLAIM_ATTEMPTS = 8;
const MAX_PAUSE_MS = 100;

// When this process began, for all of its threads: each has a clock of its own, and
// `process.uptime()` stands still while a laptop sleeps.
const BEGUN = 'kvorum-begun';
if (isMainThread) setEnvironmentData(BEGUN, performance.timeOrigin);
const begun = () => Number(getEnvironmentData(BEGUN) ?? Date.now() - 1000 * process.uptime());

/** @param {string} name */
export const isLockFile = (name) => /^lock($|[-.])/.test(name);

/**
 * Makes the caller the owner of a directory, or throws.
 * @param {string} dir
 * @returns {Promise<() => void>} what gives it up
 */
export async function own(dir) {
  const unlock = await lock(dir);
  if (!unlock) throw inUse(dir);
  try {
    const pidFile = writePidFile(dir);
    return () => {
      try {
        rmSync(pidFile, { force: true });
      } finally {
        unlock();
      }
    };
  } catch (error) {
    unlock();
    throw error;
  }
}

/** @param {string} dir */
async function lock(dir) {
  const path = join(dir, 'lock');
  const obstacle = whyNoLocks(dir);
  for (let attempt = 0; attempt < CLAIM_ATTEMPTS; attempt += 1) {
    const found = statSync(path, { throwIfNoEntry: false });
    if (obstacle && found?.isFile()) {
      throw new Error(
        `cannot tell whether ${dir} is in use, because this process cannot lock files ` +
          `(${obstacle}): install flock, or remove ${path} if no process uses the directory`,
      );
    }
    try {
      if (!obstacle && !found?.isDirectory()) return tryLock(path);
      if (!found) mkdirSync(path, { mode: 0o700 });
      const withdraw = await tryClaim(path);
      if (withdraw) {
        return () => {
          withdraw();
          removeIfEmpty(path);
        };
      }
    } catch (error) {
      // With these, another process has just made or removed `lock`.
      const { code = '' } = /** @type {NodeJS.ErrnoException} */ (error);
      if (!['EEXIST', 'EISDIR', 'ENOENT', 'ENOTDIR'].includes(code)) throw error;
    }
    await new Promise((resolve) => NODE_TIMERS.setTimeout(resolve, Math.random() * MAX_PAUSE_MS));
  }
  return undefined;
}

/** @param {string} folder */
function removeIfEmpty(folder) {
  try {
    rmdirSync(folder);
  } catch {
    // It has the claim of the next owner.
  }
}

/**
 * Replaces the PID files of earlier owners with ours, and returns its path.
 * @param {string} dir
 */
function writePidFile(dir) {
  for (const { path } of pidFiles(dir)) rmSync(path, { force: true });
  const ours = join(dir, `lock-${process.pid}`);
  const fd = openSync(ours, 'w', 0o600);
  try {
    // Unlike a write, this needs no space on a full disk.
    ftruncateSync(fd, 1);
    fsyncSync(fd);
  } finally {
    closeSync(fd);
  }
  return ours;
}

/** @param {string} dir */
function pidFiles(dir) {
  return readdirSync(dir).flatMap((name) => {
    const [path, pid] = [join(dir, name), Number(/^lock-(\d+)$/.exec(name)?.[1])];
    const file = pid && statSync(path, { throwIfNoEntry: false });
    if (!file) return [];
    // One that is older than this process is from another process with the same PID.
    const isHere = pid === process.pid && file.mtimeMs >= begun();
    return { path, pid, isHere };
  });
}

/** @param {string} dir */
function inUse(dir) {
  const [file] = pidFiles(dir);
  if (file?.isHere) {
    return inUseError(
      `${dir} is in use here already: use the client that has opened it, or close that first. ` +
        'If a development server reloads your module, keep the client in globalThis',
    );
  }
  const who = file
    ? `process ${file.pid}, perhaps in another container, or by`
    : 'another process, such as';
  return inUseError(
    `${dir} is in use by ${who} \`kvorum server\`: stop that, or choose another directory`,
  );
}

/** @param {string} text */
const inUseError = (text) =>
  new EtcdError(Code.FailedPrecondition, text, { kind: 'DirectoryInUse' });
