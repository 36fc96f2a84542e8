// Replaces the cluster of a page by one that is restored, so that a failure or a closed tab at any
// point leaves one of the two whole. The page loads this script on first use.
//
//   prepare    kvorum-restore/CLUSTER/new/0, 1, 2       the old cluster still runs
//   swap       kvorum/CLUSTER/* ──► …/old/*, then new/* ──► kvorum/CLUSTER/MEMBER/store-00000001
//   commit     the new cluster has formed: the old one is removed
//   rollBack   it has failed, or the user has cancelled: the old one is put back
//
// WebKit releases the locks of a page in the back-forward cache, and resumes its work when it returns.
// Another page may have taken the files over by then. So each step has a signal `cached`, which that
// cache aborts, and makes all its changes through `change`.
// https://github.com/WebKit/WebKit/pull/47797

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
 * @typedef {object} Restore
 * @property {string} cluster
 * @property {string[]} members
 * @property {Backup} [backup]
 * @property {() => void} unlock
 * @property {AbortSignal} cached
 */

/**
 * The restore of this page, from `prepare` until `commit` or `rollBack`.
 * @type {Restore | undefined}
 */
let current;

/** Aborts, and is replaced, when the page enters or leaves the back-forward cache. */
let untilCached = new AbortController();
for (const type of /** @type {const} */ (['pagehide', 'pageshow']))
  addEventListener(type, noticePageCache, { capture: true });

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
  const cached = untilCached.signal;
  const unlock = await exclusively(cluster, () => own(cluster));
  if (!unlock) throw new Error('another restore of this cluster is under way in this browser');
  const restore = /** @type {Restore} */ ({ cluster, members, unlock, cached });
  current = restore;
  try {
    await exclusively(cluster, () => settle(cluster, cached));
    const staging = await directory([RESTORES_DIR, cluster, 'new'], CREATE);
    const job = { ...from, members: members.length, staging };
    const { summary, backup } = await inWorker(job, show, cached);
    restore.backup = backup;
    return summary;
  } catch (error) {
    await rollBack();
    throw error;
  }
}

/** Puts the new stores in place of the old files. The old members must have ended. */
export async function swap() {
  if (!current?.backup) throw new Error('choose the backup again');
  const { cluster, members, backup, cached } = current;
  await exclusively(cluster, async () => {
    if (!(await directory([]))) return;
    const work = await directory([RESTORES_DIR, cluster]);
    if (!work) throw new Error('the prepared files are gone: choose the backup again');
    const home = /** @type {FileSystemDirectoryHandle} */ (
      await directory([MEMBERS_DIR, cluster], CREATE)
    );
    await moveAll(home, await create(work, 'old', cached), cached);
    await mark(work, SWAPPED, cached);
    const staging = await work.getDirectoryHandle('new');
    for (const [number, member] of (backup.parts ? [] : members).entries()) {
      const store = await staging.getFileHandle(`${number}`);
      await move(store, await create(home, member, cached), RESTORED_FILE, cached);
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
export async function recover(cluster) {
  const cached = untilCached.signal;
  try {
    await exclusively(cluster, async () => {
      const unlock = await own(cluster);
      if (unlock) await settle(cluster, cached).finally(unlock);
    });
  } catch (error) {
    if (!cached.aborted) throw error;
    await recover(cluster);
  }
}

/** @param {boolean} isCommitted */
async function end(isCommitted) {
  if (!current) return;
  const { cluster, unlock, cached } = current;
  current = undefined;
  try {
    await exclusively(cluster, () => settle(cluster, cached, isCommitted).finally(unlock));
  } finally {
    // To other pages this restore has looked like that of a closed tab, so it ends like one.
    if (cached.aborted) await recover(cluster);
  }
  cached.throwIfAborted();
}

/**
 * Leaves the new cluster if it is committed, or else the old one. Each step may be repeated.
 * @param {string} cluster
 * @param {AbortSignal} cached
 * @param {boolean} [isCommitted] by default, whether a new member has seen its cluster form
 */
async function settle(cluster, cached, isCommitted) {
  const work = await directory([RESTORES_DIR, cluster]);
  if (!work) return;
  const marks = await namesIn(work);
  const home = /** @type {FileSystemDirectoryHandle} */ (
    await directory([MEMBERS_DIR, cluster], CREATE)
  );
  const isSwapped = marks.includes(SWAPPED);
  if (marks.includes(COMMITTED) || (isCommitted ?? (isSwapped && (await hasFormed(home))))) {
    await mark(work, COMMITTED, cached);
  } else {
    if (isSwapped) {
      for (const member of await namesIn(home)) await remove(home, member, cached);
      await remove(work, SWAPPED, cached);
    }
    if (marks.includes('old')) await moveAll(await work.getDirectoryHandle('old'), home, cached);
  }
  // Remove the old files before the marks, which say that they are not wanted.
  await remove(work, 'old', cached);
  const restores = /** @type {FileSystemDirectoryHandle} */ (await directory([RESTORES_DIR]));
  await remove(restores, cluster, cached);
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
 * @param {AbortSignal} cached
 * @returns {Promise<{ summary: string, backup: Backup }>}
 */
function inWorker(job, show, cached) {
  cached.throwIfAborted();
  const worker = startWorker();
  /** @type {Promise<{ summary: string, backup: Backup }>} */
  const done = new Promise((resolve, reject) => {
    // The Worker would go on writing where another page may prepare its own stores.
    cached.onabort = () => reject(cached.reason);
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
 * @param {AbortSignal} cached
 */
async function moveAll(from, to, cached) {
  for (const member of await namesIn(from)) {
    const [source, target] = [
      await from.getDirectoryHandle(member),
      await create(to, member, cached),
    ];
    for (const name of await namesIn(source))
      await move(await source.getFileHandle(name), target, name, cached);
    await remove(from, member, cached);
  }
}

/** @param {FileSystemDirectoryHandle} parent @param {string} name @param {AbortSignal} cached */
const create = (parent, name, cached) =>
  change(cached, () => parent.getDirectoryHandle(name, CREATE));

/** @param {FileSystemDirectoryHandle} parent @param {string} name @param {AbortSignal} cached */
const mark = (parent, name, cached) => change(cached, () => parent.getFileHandle(name, CREATE));

/**
 * @param {FileSystemFileHandle} file
 * @param {FileSystemDirectoryHandle} to
 * @param {string} name
 * @param {AbortSignal} cached
 */
const move = (file, to, name, cached) =>
  change(cached, () => /** @type {any} */ (file).move(to, name));

/** @param {FileSystemDirectoryHandle} parent @param {string} name @param {AbortSignal} cached */
async function remove(parent, name, cached) {
  await change(cached, () => free([parent, name, cached]));
  await change(cached, () => parent.removeEntry(name, { recursive: true }).catch(ignoreMissing));
}

/**
 * Frees the quota of a file or directory that is about to be removed.
 * @param {[FileSystemDirectoryHandle, string, AbortSignal?]} entry its parent, its name, and the
 *   signal of the removal
 */
export const free = ([parent, name, cached]) =>
  freeQuota(parent, name, () => {
    cached?.throwIfAborted();
    return startWorker();
  });

/**
 * Makes one change of the files, unless the page has been in the back-forward cache since its step
 * began. Tries again while a file may still be open.
 * @template T
 * @param {AbortSignal} cached
 * @param {() => Promise<T>} attempt
 */
async function change(cached, attempt) {
  for (let left = ATTEMPTS; ; left -= 1) {
    cached.throwIfAborted();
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

/** @param {PageTransitionEvent} event */
function noticePageCache({ persisted }) {
  if (!persisted) return;
  const why = 'the page was left during the restore: check which data the cluster has';
  untilCached.abort(new Error(why));
  untilCached = new AbortController();
}
