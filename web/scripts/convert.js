// Converts data directories of early versions. The wasm module for this is loaded only when a
// member cannot start from its directory.

import { empty } from '../../worker/package/browser/removal.js';
import { loadModule } from './wasm.js';

/**
 * The interface of a member's directory for wasm modules.
 * @typedef {object} Files
 * @property {() => string[]} names
 * @property {(name: string) => object | undefined} open
 * @property {(name: string) => void} remove
 */

const LOG = /^log-(\d+)$/;
// The number of files that a conversion adds: the empty file between the old and the new log, and
// the new log.
const NEW_FILES = 2;
const POLL_INTERVAL_MS = 10;

/**
 * Converts a member's files if an early version has written them.
 * @param {Files} files
 * @param {Uint8Array} [module] the bytes of the module, if it cannot be fetched
 * @returns {Promise<boolean>} whether the files were converted, so that the member can start
 */
export async function converted(files, module) {
  const wasm = await loadModule('convert', module);
  const [random] = crypto.getRandomValues(new BigUint64Array(1));
  return wasm.convert(files, Number(random >> 12n));
}

/**
 * Converts a directory in OPFS, which has to be opened again afterwards.
 * @param {Files & { close(): void }} files the open directory, from `opfs.js`
 * @param {FileSystemDirectoryHandle} directory
 * @returns {Promise<boolean>}
 */
export async function convertedInBrowser(files, directory) {
  const open = new OpenFiles();
  try {
    const names = files.names();
    const last = Math.max(0, ...names.map((name) => Number(LOG.exec(name)?.[1] ?? 0)));
    for (const name of names) open.add(name, await openHandle(files, name), true);
    for (let number = last + 1; number <= last + NEW_FILES; number += 1) {
      const name = `log-${`${number}`.padStart(8, '0')}`;
      open.add(name, await openHandle(files, name), false);
    }
    return await converted(open);
  } finally {
    files.close();
    for (const name of open.removed()) await directory.removeEntry(name);
  }
}

/**
 * Polls until a file is open, because OPFS opens files asynchronously.
 * @param {Files} files
 * @param {string} name
 * @returns {Promise<any>} a `FileSystemSyncAccessHandle`
 */
async function openHandle(files, name) {
  for (;;) {
    const found = files.open(name);
    if (found) return found;
    await new Promise((resume) => setTimeout(resume, POLL_INTERVAL_MS));
  }
}

/**
 * Keeps all files open during a conversion, and simulates closing, reopening and removing them.
 * The conversion does these steps synchronously, which OPFS does not support.
 * @implements {Files}
 */
class OpenFiles {
  /** @type {Map<string, any>} */
  #handles = new Map();
  /** @type {Set<string>} */
  #names = new Set();

  /**
   * @param {string} name
   * @param {any} file a `FileSystemSyncAccessHandle`
   * @param {boolean} exists whether the directory already contains the file
   */
  add(name, file, exists) {
    this.#handles.set(name, file);
    if (exists) this.#names.add(name);
  }

  /** The files to remove from the directory. */
  removed() {
    return [...this.#handles.keys()].filter((name) => !this.#names.has(name));
  }

  names() {
    return [...this.#names];
  }

  /** @param {string} name */
  open(name) {
    const file = this.#handles.get(name);
    if (!file) return undefined;
    this.#names.add(name);
    return {
      read: file.read.bind(file),
      write: file.write.bind(file),
      truncate: file.truncate.bind(file),
      getSize: file.getSize.bind(file),
      flush: file.flush.bind(file),
      close() {},
    };
  }

  /** @param {string} name */
  remove(name) {
    const file = this.#handles.get(name);
    if (file) empty(file);
    this.#names.delete(name);
  }
}
