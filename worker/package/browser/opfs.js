// A member's directory in the origin's private file system, as the module wants it: files that
// are there at once.
//
// OPFS opens files in its own time only. So those that are there are opened before the member
// starts, with the first file of a new log; any other is opened when the member asks for it, and
// it asks again.

import { FIRST_FILE, RESTORED_FILE as FIRST_STORE } from '../generated/constants.js';
import { empty } from './removal.js';

const OURS = /^((log|store)-\d+|reserve)$/;
// A tab that has just closed frees its files within tens of milliseconds.
const PATIENCE_MS = 2000;
const RETRY_MS = 50;
// How browsers say that another tab has a file open; the second is WebKit's way.
export const TAKEN = ['NoModificationAllowedError', 'InvalidStateError'];

// How a browser says that it gives no files: its user's settings, its policy, or a method that it
// does not have. Of a file that another Worker has open it says something else.
const REFUSALS = ['NotAllowedError', 'NotSupportedError', 'SecurityError', 'TypeError'];

export const isRefusal = (error) => REFUSALS.includes(error?.name);

// Whether a member has written to this directory. What was only opened is there, and empty.
export async function holdsData(directory) {
  for await (const entry of directory.values()) {
    if ((await entry.getFile()).size > 0) return true;
  }
  return false;
}

let pendingOperations = 0;

// Whether this thread is opening or removing a file.
export const hasPendingOperations = () => pendingOperations > 0;

export class OpfsFiles {
  closesHandles = true;
  #directory;
  #names = new Set();
  #handles = new Map();
  // What is to be done to each name, in order: a promise.
  #queues = new Map();

  constructor(directory) {
    this.#directory = directory;
  }

  // Opens all that is there, and the first store if something is to be restored to it.
  static async open(directory, restores) {
    const files = new OpfsFiles(directory);
    try {
      for await (const [name, entry] of directory.entries()) {
        if (entry.kind === 'file') files.#names.add(name);
      }
      const ours = [...files.#names].filter((name) => OURS.test(name));
      // An old `log` is looked at by name only, and refused.
      if (files.#names.size === 0 || !ours.some((name) => name.startsWith('log-'))) {
        ours.push(FIRST_FILE);
      }
      if (restores && !ours.includes(FIRST_STORE)) ours.push(FIRST_STORE);
      await Promise.all(ours.map((name) => files.#prepare(name)));
      // A store that no log names would be removed.
      if (restores) files.#names.delete(FIRST_STORE);
    } catch (error) {
      await files.close();
      throw error;
    }
    return files;
  }

  names() {
    return [...this.#names];
  }

  open(name) {
    const handle = this.#handles.get(name);
    if (!handle) {
      this.#prepare(name).catch((error) => {
        console.warn(`kvorum: ${name} could not be opened:`, error);
      });
    } else {
      this.#names.add(name);
    }
    return handle;
  }

  remove(name) {
    const handle = this.#handles.get(name);
    if (handle) empty(handle);
    this.#names.delete(name);
    handle?.close();
    this.#handles.delete(name);
    this.#queue(name, () => this.#directory.removeEntry(name)).catch((error) => {
      // It is removed at the next start.
      console.warn(`kvorum: ${name} could not be removed:`, error);
    });
  }

  // Closes a file, and resolves with its new handle. Fails if the file is not as it was left.
  reopen(name) {
    const old = this.#handles.get(name);
    const size = old.getSize();
    old.flush();
    old.close();
    return this.#queue(name, async () => {
      const file = await this.#directory.getFileHandle(name);
      const handle = await patiently(() => file.createSyncAccessHandle());
      this.#handles.set(name, handle);
      if (handle.getSize() !== size) throw new Error(`${name} has changed while it was closed`);
      return handle;
    });
  }

  // Resolves when the files that were still being opened are closed, too.
  async close() {
    this.#closeHandles();
    await Promise.allSettled(this.#queues.values());
    this.#closeHandles();
  }

  #closeHandles() {
    for (const handle of this.#handles.values()) handle.close();
    this.#handles.clear();
  }

  #prepare(name) {
    return this.#queue(name, async () => {
      if (this.#handles.has(name)) return;
      const file = await this.#directory.getFileHandle(name, { create: true });
      this.#handles.set(name, await patiently(() => file.createSyncAccessHandle()));
      this.#names.add(name);
    });
  }

  #queue(name, work) {
    pendingOperations += 1;
    const next = (this.#queues.get(name) ?? Promise.resolve()).catch(() => {}).then(work)
      .finally(() => { pendingOperations -= 1; });
    this.#queues.set(name, next);
    return next;
  }
}

export async function patiently(attempt) {
  const until = performance.now() + PATIENCE_MS;
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!TAKEN.includes(error.name) || performance.now() >= until) throw error;
      await new Promise((resume) => setTimeout(resume, RETRY_MS));
    }
  }
}
