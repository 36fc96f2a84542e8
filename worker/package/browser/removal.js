// Removes files so that they no longer count against the quota.
//
// Chromium keeps the usage of an origin in a file. It subtracts each removed file there, but does not
// add what a file has gained through a sync access handle. After a restart it reads the negative sum
// as about 4 GB. So a file is first emptied through such a handle, which only a Worker can get.
// https://source.chromium.org/chromium/chromium/src/+/main:content/browser/file_system_access/file_system_access_file_modification_host_impl.cc
// https://source.chromium.org/chromium/chromium/src/+/main:storage/browser/file_system/file_system_usage_cache.cc

/// <reference lib="dom" />
/// <reference lib="dom.asynciterable" />

/** @typedef {{ parent: FileSystemDirectoryHandle, name: string }} Entry */

/** How long a removal waits for its Worker, whose script may come over a slow network. */
const WORKER_MS = 5000;

/**
 * Empties an open file durably. Recovery accepts empty segments only at the start of a log, so each
 * must be empty on disk before the next is emptied.
 *
 * @param {{ truncate(size: number): void, flush(): void }} handle
 */
export function empty(handle) {
  handle.truncate(0);
  handle.flush();
}

/**
 * Removes a file or a directory in a Worker, if it holds any data. The caller must then remove what
 * is left, because data has to go even where no Worker starts. Fails, and changes nothing, if one of
 * the files is open.
 *
 * @param {FileSystemDirectoryHandle} parent
 * @param {string} name
 * @param {() => Worker} startWorker its script passes a message `remove` to `answerRemoval`
 */
export async function freeQuota(parent, name, startWorker) {
  if (!(await hasData({ parent, name }).catch(() => false))) return;
  const isInWorker = 'createSyncAccessHandle' in FileSystemFileHandle.prototype;
  const { error } = await (isInWorker
    ? answerRemoval({ parent, name })
    : inWorker({ parent, name }, startWorker).catch(() => ({ error: undefined })));
  if (error === 'NoModificationAllowedError')
    throw new DOMException(`a file of ${name} is open`, error);
}

/**
 * Empties and removes an entry, in a Worker.
 *
 * @param {Entry} entry
 * @returns {Promise<{ error?: string }>} the name of the error, if it fails
 */
export async function answerRemoval({ parent, name }) {
  const handles = [];
  try {
    try {
      // An empty file that is open would also prevent the removal, so all are opened first.
      for (const file of await filesOf({ parent, name }))
        handles.push(await /** @type {any} */ (file).createSyncAccessHandle());
      for (const handle of handles) handle.truncate(0);
    } finally {
      for (const handle of handles) handle.close();
    }
    await parent.removeEntry(name, { recursive: true });
    return {};
  } catch (/** @type {any} */ error) {
    return { error: error.name };
  }
}

/**
 * @param {Entry} entry
 * @param {() => Worker} startWorker
 * @returns {Promise<{ error?: string }>}
 */
async function inWorker(entry, startWorker) {
  const worker = startWorker();
  const over = new AbortController();
  return new Promise((resolve, reject) => {
    AbortSignal.timeout(WORKER_MS).onabort = reject;
    // In the back-forward cache, the Worker would keep the files open, and remove them much later.
    const leave = (/** @type {PageTransitionEvent} */ event) => event.persisted && reject(event);
    addEventListener('pagehide', leave, { signal: over.signal });
    worker.addEventListener('error', reject);
    worker.onmessage = ({ data }) => resolve(data);
    worker.postMessage({ type: 'remove', ...entry });
  }).finally(() => {
    over.abort();
    worker.terminate();
  });
}

/**
 * @param {Entry} entry
 * @returns {Promise<FileSystemFileHandle[]>}
 */
async function filesOf({ parent, name }) {
  const directory = await parent.getDirectoryHandle(name).catch(() => undefined);
  if (!directory) return [await parent.getFileHandle(name)];
  const files = [];
  for await (const inner of directory.keys())
    files.push(...(await filesOf({ parent: directory, name: inner })));
  return files;
}

/** @param {Entry} entry */
async function hasData(entry) {
  for (const file of await filesOf(entry)) if ((await file.getFile()).size > 0) return true;
  return false;
}
