// Replaces the cluster of a page by one that is restored, so that a failure or a closed tab at any
// point leaves one of the two whole. The page loads this script on first use.
//
//   prepare    kvorum-restore/CLUSTER/new/0, 1, 2       the old cluster still runs
//   swap       kvorum/CLUSTER/* ──► …/old/*, then new/* ──► kvorum/CLUSTER/MEMBER/store-00000001
//   commit     the new cluster has formed: the old one is removed
//   rollBack   it has failed, or the user has cancelled: the old one is put back

/// <reference lib="dom" />
/// <reference lib="dom.asynciterable" />

import { freeQuota } from '../../worker/package/browser/removal.js';
import {
  MEMBERS_DIR,
  RESTORED_FILE,
  RESTORES_DIR,
} from '../../worker/package/generated/constants.js';
import { pick } from './folder.js';

/** Empty files. The first says that all old files are set aside, the second that they can go. */
const SWAPPED = 'swapped';
const COMMITTED = 'committed';
/** A terminated Worker releases its files a moment later. */
const ATTEMPTS = 50;
const RETRY_MS = 100;
const CREATE = { create: true };

const startWorker = () => new Worker(new URL('restorer.js', import.meta.url), { type: 'module' });

/**
 * What the members of the new cluster start from: `browser.js` reads it.
 * @typedef {object} Backup
 * @property {bigint} [digest] the digest of the store that is in each member's directory
 * @property {Blob[]} [parts] the history, for members in memory
 * @property {string} [token] the cluster's token, if it may continue an archive
 */

/**
 * The restore of this page, from `prepare` until `commit` or `rollBack`.
 * @type {{ cluster: string, members: string[], backup?: Backup, unlock: () => void } | undefined}
 */
let current;

/**
 * Prepares the members' stores from a backup, or else from a moment in an archive folder that the
 * user picks. Resolves to a sentence about the data, or to undefined if the user cancels.
 *
 * @param {{ cluster: string, members: string[], source: File | string, show: (line: string) => void }} job
 * @returns {Promise<string | undefined>}
 */
export async function prepare({ cluster, members, source, show }) {
  const from = source instanceof File ? { file: source } : { folder: await pick({}), at: source };
  if (!from.file && !from.folder) return undefined;
  const unlock = await exclusively(cluster, () => own(cluster));
  if (!unlock) throw new Error('another restore of this cluster is under way in this browser');
  const restore = /** @type {NonNullable<typeof current>} */ ({ cluster, members, unlock });
  current = restore;
  try {
    await exclusively(cluster, () => settle(cluster));
    const staging = await directory([RESTORES_DIR, cluster, 'new'], CREATE);
    const { summary, backup } = await inWorker({ ...from, members: members.length, staging }, show);
    restore.backup = backup;
    return summary;
  } catch (error) {
    await rollBack();
    throw error;
  }
}

/** Puts the new stores in place of the old files. The old members must have ended. */
export async function swap() {
  const { cluster, members, backup } = current ?? {};
  if (!cluster || !members || !backup) throw new Error('choose the backup again');
  await exclusively(cluster, async () => {
    if (!(await directory([]))) return;
    const work = await directory([RESTORES_DIR, cluster]);
    // WebKit releases the lock of a page in the back-forward cache, so another page may have tidied up.
    // https://github.com/WebKit/WebKit/pull/47797
    if (!work) throw new Error('the prepared files are gone: choose the backup again');
    const home = /** @type {FileSystemDirectoryHandle} */ (
      await directory([MEMBERS_DIR, cluster], CREATE)
    );
    await moveAll(home, await work.getDirectoryHandle('old', CREATE));
    await work.getFileHandle(SWAPPED, CREATE);
    const staging = await work.getDirectoryHandle('new');
    for (const [number, member] of (backup.parts ? [] : members).entries()) {
      const store = await staging.getFileHandle(`${number}`);
      await move(store, await home.getDirectoryHandle(member, CREATE), RESTORED_FILE);
    }
  });
  return backup;
}

/** Removes the old cluster. */
export function commit() {
  return end(true);
}

/** Removes what was prepared, and puts the old cluster back. The new members must have ended. */
export function rollBack() {
  return end(false);
}

/**
 * Completes or takes back a restore whose tab was closed. In any case it waits while files are
 * being moved, so that no member starts on half of them.
 * @param {string} cluster
 */
export function recover(cluster) {
  return exclusively(cluster, async () => {
    const unlock = await own(cluster);
    if (unlock) await settle(cluster).finally(unlock);
  });
}

/** @param {boolean} isCommitted */
function end(isCommitted) {
  if (!current) return undefined;
  const { cluster, unlock } = current;
  current = undefined;
  return exclusively(cluster, () => settle(cluster, isCommitted).finally(unlock));
}

/**
 * Leaves the new cluster if it is committed, or else the old one. Each step may be repeated.
 * @param {string} cluster
 * @param {boolean} [isCommitted] by default, whether a new member has seen its cluster form
 */
async function settle(cluster, isCommitted) {
  const work = await directory([RESTORES_DIR, cluster]);
  if (!work) return;
  const marks = await namesIn(work);
  const home = /** @type {FileSystemDirectoryHandle} */ (
    await directory([MEMBERS_DIR, cluster], CREATE)
  );
  const isSwapped = marks.includes(SWAPPED);
  if (marks.includes(COMMITTED) || (isCommitted ?? (isSwapped && (await hasFormed(home))))) {
    await work.getFileHandle(COMMITTED, CREATE);
  } else {
    if (isSwapped) {
      for (const member of await namesIn(home)) await remove(home, member);
      await remove(work, SWAPPED);
    }
    if (marks.includes('old')) await moveAll(await work.getDirectoryHandle('old'), home);
  }
  // Remove the old files before the marks, which say that they are not wanted.
  await remove(work, 'old');
  const restores = /** @type {FileSystemDirectoryHandle} */ (await directory([RESTORES_DIR]));
  await remove(restores, cluster);
  // This fails while another cluster is being restored.
  await (await directory([]))?.removeEntry(RESTORES_DIR).catch(() => {});
}

/** @param {FileSystemDirectoryHandle} home */
async function hasFormed(home) {
  for (const member of await namesIn(home)) {
    const names = await namesIn(await home.getDirectoryHandle(member));
    if (names.some((name) => name.startsWith('cluster-'))) return true;
  }
  return false;
}

/**
 * @param {object} job
 * @param {(line: string) => void} show
 * @returns {Promise<{ summary: string, backup: Backup }>}
 */
function inWorker(job, show) {
  const worker = startWorker();
  /** @type {Promise<{ summary: string, backup: Backup }>} */
  const done = new Promise((resolve, reject) => {
    worker.onerror = ({ message }) =>
      reject(new Error(message ?? 'the script for restores did not load'));
    worker.onmessage = ({ data }) => {
      if (data.progress) show(data.progress);
      else if (data.backup) resolve(data);
      else reject(new Error(data.why));
    };
    worker.postMessage(job);
  });
  return done.finally(() => worker.terminate());
}

/**
 * Runs `work` while no other call, in any tab, moves the cluster's files.
 * @template T
 * @param {string} cluster
 * @param {() => Promise<T>} work
 */
async function exclusively(cluster, work) {
  const unlock = await lock(`${RESTORES_DIR}-moves/${cluster}`, {});
  return work().finally(unlock);
}

/** Takes the lock that a restore holds until its end, if it is free. @param {string} cluster */
const own = (cluster) => lock(`${RESTORES_DIR}/${cluster}`, { ifAvailable: true });

/**
 * Takes a Web Lock. A page that gets none has no files either, and needs none.
 * @param {string} name
 * @param {LockOptions} options
 * @returns {Promise<(() => Promise<unknown> | void) | undefined>} the function that releases it
 */
function lock(name, options) {
  return new Promise((resolve) => {
    const withoutLock = () => resolve(() => {});
    if (!navigator.locks) return withoutLock();
    /** @type {Promise<unknown>} */
    const released = navigator.locks
      .request(name, options, (held) =>
        held
          ? new Promise((release) => resolve(() => (release(null), released)))
          : resolve(undefined),
      )
      .catch(withoutLock);
    return undefined;
  });
}

/**
 * A directory of the origin; undefined if it is missing, or the browser gives no files.
 * @param {string[]} path
 * @param {FileSystemGetDirectoryOptions} [options]
 */
async function directory(path, options) {
  let found = await navigator.storage?.getDirectory?.().catch(() => undefined);
  for (const name of path) {
    found = await found?.getDirectoryHandle(name, options).catch(ignoreMissing);
  }
  return found;
}

/** @param {Error} error */
function ignoreMissing(error) {
  if (error.name !== 'NotFoundError') throw error;
  return undefined;
}

/** @param {FileSystemDirectoryHandle} parent */
async function namesIn(parent) {
  const names = [];
  for await (const name of parent.keys()) names.push(name);
  return names;
}

/**
 * Moves the directories of all members, file by file: Chromium cannot move a directory.
 * @param {FileSystemDirectoryHandle} from
 * @param {FileSystemDirectoryHandle} to
 */
async function moveAll(from, to) {
  for (const member of await namesIn(from)) {
    const [source, target] = [
      await from.getDirectoryHandle(member),
      await to.getDirectoryHandle(member, CREATE),
    ];
    for (const name of await namesIn(source))
      await move(await source.getFileHandle(name), target, name);
    await remove(from, member);
  }
}

/** @param {FileSystemFileHandle} file @param {FileSystemDirectoryHandle} to @param {string} name */
const move = (file, to, name) => patiently(() => /** @type {any} */ (file).move(to, name));

/** @param {FileSystemDirectoryHandle} parent @param {string} name */
const remove = (parent, name) =>
  patiently(async () => {
    await free([parent, name]);
    await parent.removeEntry(name, { recursive: true }).catch(ignoreMissing);
  });

/**
 * Frees the quota of a file or directory that is about to be removed.
 * @param {[FileSystemDirectoryHandle, string]} entry its parent and its name
 */
export const free = ([parent, name]) => freeQuota(parent, name, startWorker);

/** @param {() => Promise<unknown>} attempt */
async function patiently(attempt) {
  for (let left = ATTEMPTS; ; left -= 1) {
    try {
      return await attempt();
    } catch (error) {
      if (left === 0) throw error;
      await new Promise((resume) => {
        setTimeout(resume, RETRY_MS);
      });
    }
  }
}
