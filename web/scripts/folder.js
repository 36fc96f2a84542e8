// Archives a page's cluster in a local folder that the user picks. IndexedDB stores the folder's
// handle for later visits and other tabs, and the members' Workers write to it.

/// <reference lib="dom" />
/// <reference lib="dom.asynciterable" />

import { loadModule } from './wasm.js';

/** The memory that a tab has for objects that are read ahead. */
const MEMORY_BYTES = 64 * 1024 * 1024;
const WRITE = { mode: 'readwrite' };

// `choose`, `allow` and `forget` return the name of the folder that is now in use ('' for none), or
// undefined if the user cancels.

/** @param {string} cluster */
export async function choose(cluster) {
  const handle = await pick(WRITE);
  if (handle) await withFolders((folders) => folders.put(handle, cluster));
  return handle?.name;
}

/** Requests write permission, which may expire between visits. @param {string} cluster */
export async function allow(cluster) {
  const handle = await withFolders((folders) => folders.get(cluster));
  return (await handle?.requestPermission(WRITE)) === 'granted' ? handle.name : undefined;
}

/** @param {string} cluster */
export async function forget(cluster) {
  await withFolders((folders) => folders.delete(cluster));
  return '';
}

/** Creates a member's archiver, which is idle if no folder is chosen. @param {string} cluster */
export async function openSidecar(cluster) {
  return createSidecar(await withFolders((folders) => folders.get(cluster)));
}

/** @param {FileSystemDirectoryHandle | undefined} handle @param {string} [restore] */
export async function createSidecar(handle, restore) {
  const wasm = await loadModule('sidecar');
  const archive = handle && {
    storage: new Folder(handle),
    url: `the folder “${handle.name}”`,
    restore,
  };
  return new wasm.Sidecar(undefined, archive, MEMORY_BYTES);
}

/** @param {object} options @returns {Promise<FileSystemDirectoryHandle | undefined>} */
export function pick(options) {
  const picked = /** @type {any} */ (globalThis).showDirectoryPicker({ id: 'kvorum', ...options });
  return picked.catch(ignoring('AbortError'));
}

/** Returns a catch handler that ignores errors with this name. @param {string} name */
const ignoring = (name) => (/** @type {Error} */ error) => {
  if (error.name !== name) throw error;
  return undefined;
};

/** Runs an IndexedDB request. @param {(folders: IDBObjectStore) => IDBRequest} make */
function withFolders(make) {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open('kvorum-archive');
    opening.onupgradeneeded = () => opening.result.createObjectStore('folders');
    opening.onerror = () => reject(opening.error);
    opening.onsuccess = () => {
      const transaction = opening.result.transaction('folders', 'readwrite');
      const request = make(transaction.objectStore('folders'));
      transaction.oncomplete = () => resolve(request.result);
      transaction.onabort = () => reject(transaction.error);
      opening.result.close();
    };
  });
}

/**
 * Archive storage with the methods of `Storage` in crates/copies/sidecar/src/archive/storage.rs. A new
 * file is empty until all of it is written, so an empty file counts as absent.
 */
class Folder {
  #root;

  /** @param {FileSystemDirectoryHandle} root */
  constructor(root) {
    this.#root = root;
  }

  /** @param {string} name @param {Uint8Array<ArrayBuffer>} bytes */
  async create(name, bytes) {
    // Take a lock, because an old leader and a new one may create the same file at once.
    return navigator.locks.request(`kvorum-archive/${name}`, async () => {
      const [directory, last] = await this.#parent(name, true);
      const file = await directory.getFileHandle(last, { create: true });
      if ((await file.getFile()).size > 0) return false;
      const writable = await file.createWritable();
      await writable.write(bytes);
      await writable.close();
      return true;
    });
  }

  /** @param {string} name @param {Uint8Array<ArrayBuffer>} bytes */
  async write(name, bytes) {
    // A name is written again only with the same content, so a file that exists can stay.
    await this.create(name, bytes);
  }

  /** @param {string} name */
  async read(name) {
    const [directory, last] = await this.#parent(name);
    return (await (await directory.getFileHandle(last)).getFile()).arrayBuffer();
  }

  /** @param {string} name */
  async remove(name) {
    const [directory, last] = await this.#parent(name);
    await directory.removeEntry(last).catch(ignoring('NotFoundError'));
  }

  /** @param {string} path @param {string} after @returns {Promise<string[]>} */
  async list(path, after) {
    const [directory] = (await this.#parent(`${path}/`).catch(ignoring('NotFoundError'))) ?? [];
    const names = [];
    for await (const entry of directory?.values() ?? []) {
      const name = `${path}/${entry.name}`;
      if (!(entry instanceof FileSystemFileHandle)) names.push(...(await this.list(name, after)));
      else if (name > after && (await entry.getFile().catch(ignoring('NotFoundError')))?.size) {
        names.push(name);
      }
    }
    return names;
  }

  async directories() {
    const names = [];
    for await (const { kind, name } of this.#root.values())
      if (kind === 'directory') names.push(name);
    return names;
  }

  /**
   * The directory of an object, and the object's name in it.
   *
   * @param {string} name
   * @returns {Promise<[FileSystemDirectoryHandle, string]>}
   */
  async #parent(name, create = false) {
    let directory = this.#root;
    if ((await /** @type {any} */ (directory).queryPermission(create ? WRITE : {})) !== 'granted') {
      throw new Error('the browser needs your permission for it again');
    }
    const parts = name.split('/');
    for (const part of parts.slice(0, -1))
      directory = await directory.getDirectoryHandle(part, { create });
    return [directory, parts[parts.length - 1]];
  }
}
