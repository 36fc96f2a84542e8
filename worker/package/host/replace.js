// Replaces the data of a store's directory, whole or not at all. Browsers cannot rename a folder, so
// empty files record the progress, and the next open or restore completes what a crash has cut off.
//
//   restore into STAGING ──► mark COMMITTED ──► empty the member's folder ──► mark MOVING
//        ──► move the restored files there ──► remove both marks, and STAGING
//
// Before COMMITTED the old data is untouched. That mark also keeps earlier releases from opening the
// directory.

import { Code, EtcdError } from '../client/error.js';
import { RESTORING } from './unused-directory.js';

/** @import { Platform } from './open-store.js' */

/**
 * @typedef {() => Promise<void>} Work
 *
 * @typedef {object} Steps those that differ between platforms; each is durable when it resolves
 * @property {(staging: string) => Promise<(() => unknown) | undefined>} tryLock returns what releases the lock
 * @property {(member: string) => Promise<void>} [refuseIfOpen] if clients cannot be ended
 * @property {(dir: string, member: string, work: Work) => Promise<void>} whileAlone ends or refuses other clients
 * @property {(member: string) => Promise<void>} empty
 * @property {(from: string, to: string) => Promise<void>} moveFiles
 * @property {(dir: string) => unknown} [sync]
 */

/** The name of a store's member. */
export const MEMBER = '1';
/** The file that says that a directory has one member. */
export const ONE_MEMBER = 'members-1';
const STAGING = 'kvorum-replacement';
const COMMITTED = `${RESTORING}-00000000-0000-0000-0000-000000000000`;
const MOVING = `${STAGING}-moving`;

/**
 * @param {Platform} platform
 * @param {string} dir
 * @param {(member: string) => Promise<unknown>} restoreInto
 */
export async function replace(platform, dir, restoreInto) {
  const { replacing, whileSettingUp = (_, work) => work() } = platform;
  const [staging, member] = [`${dir}/${STAGING}`, `${dir}/${MEMBER}`];
  await replacing.refuseIfOpen?.(member);
  const release = await replacing.tryLock(staging);
  if (!release) throw restoreRunning(dir);
  // If this file is missing later, the directory was deleted, and the restored files with it.
  const witness = `restore-${crypto.randomUUID()}`;
  try {
    await whileSettingUp(dir, async () => {
      // An earlier replacement may have been cut off since the caller has looked.
      await completeAlone(platform, dir);
      await platform.mark(staging, witness);
    });
    await replacing.empty(`${staging}/${MEMBER}`);
    await restoreInto(`${staging}/${MEMBER}`);
    await whileSettingUp(dir, async () => {
      const isIntact =
        (await platform.names(dir)).includes(ONE_MEMBER) &&
        (await platform.names(staging)).includes(witness);
      if (!isIntact) throw new Error('the directory was deleted meanwhile');
      await replacing.whileAlone(dir, member, async () => {
        await mark(platform, dir, COMMITTED);
        await complete(platform, dir);
      });
    });
  } finally {
    await whileSettingUp(dir, () => removeStaging(platform, dir)).finally(release);
  }
}

/**
 * Completes a replacement that was cut off, or frees the space of one that had not been committed. In
 * a browser, the caller is setting up the directory. Returns the names in it, as of a moment between
 * replacements.
 *
 * @param {Platform} platform
 * @param {string} dir
 */
export async function recoverReplacement(platform, dir) {
  const found = await platform.names(dir);
  if (!platform.replacing || !(isCommitted(found) || found.includes(STAGING))) return found;
  await completeAlone(platform, dir);
  const release = await platform.replacing.tryLock(`${dir}/${STAGING}`);
  if (release) await removeStaging(platform, dir).finally(release);
  const names = await platform.names(dir);
  if (isCommitted(names)) throw restoreRunning(dir);
  return names;
}

/** @param {string} dir */
const restoreRunning = (dir) =>
  new EtcdError(
    Code.FailedPrecondition,
    `kvorum: another restore into ${dir} is running: wait for it`,
    {
      kind: 'DirectoryInUse',
    },
  );

/** @param {string[]} names */
const isCommitted = (names) => names.includes(COMMITTED) || names.includes(MOVING);

/** @param {Platform} platform @param {string} dir */
async function completeAlone(platform, dir) {
  if (!isCommitted(await platform.names(dir))) return;
  await platform.replacing.whileAlone(dir, `${dir}/${MEMBER}`, () => complete(platform, dir));
}

/**
 * Moves the restored files into place. Each step may be repeated after a crash.
 *
 * @param {Platform} platform
 * @param {string} dir
 */
async function complete(platform, dir) {
  const { replacing } = platform;
  const member = `${dir}/${MEMBER}`;
  try {
    const names = await platform.names(dir);
    if (!isCommitted(names)) return;
    if (!names.includes(MOVING)) {
      await unmark(platform, dir, ONE_MEMBER);
      await replacing.empty(member);
      await mark(platform, dir, MOVING);
    }
    await replacing.moveFiles(`${dir}/${STAGING}/${MEMBER}`, member);
    await mark(platform, dir, ONE_MEMBER);
    await unmark(platform, dir, COMMITTED);
    await unmark(platform, dir, MOVING);
  } catch (/** @type {any} */ cause) {
    const text = `kvorum: the restore into ${dir} was cut off (${cause.message}): the next open completes it`;
    throw new EtcdError(Code.Unavailable, text, { cause });
  }
}

/**
 * Removes the staging folder. If that fails, the next open removes it.
 *
 * @param {Platform} platform
 * @param {string} dir
 */
async function removeStaging(platform, dir) {
  if (!isCommitted(await platform.names(dir))) await platform.remove(dir, STAGING).catch(() => {});
}

/** @param {Platform} platform @param {string} dir @param {string} name */
async function mark(platform, dir, name) {
  await platform.mark(dir, name);
  platform.replacing.sync?.(dir);
}

/** @param {Platform} platform @param {string} dir @param {string} name */
async function unmark(platform, dir, name) {
  await platform.remove(dir, name);
  platform.replacing.sync?.(dir);
}
