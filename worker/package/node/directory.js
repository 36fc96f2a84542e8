// Archive storage in a directory: see `Storage` in crates/copies/sidecar/src/archive/storage.rs.

/// <reference types="node" />

import { link, open, readFile, readdir, rename, rm, rmdir, stat } from 'node:fs/promises';
import { dirname, join, resolve } from 'node:path';

import { NO_DIRECTORY_SYNC, createDirectory, flushDrive } from './durable.js';

/**
 * Returns a catch handler that ignores errors with these codes.
 *
 * @param {string[]} codes
 */
const ignoring =
  (...codes) =>
  (/** @type {NodeJS.ErrnoException} */ error) => {
    if (!codes.includes(error.code ?? '')) throw error;
    return undefined;
  };

/** @param {import('node:fs/promises').FileHandle} file */
const sync = (file) => file.sync().then(() => flushDrive(file.fd));

/** Unlike that of durable.js, this does not block the member's thread. @param {string} path */
async function syncDirectory(path) {
  const directory = await open(path);
  await sync(directory)
    .catch(ignoring(...NO_DIRECTORY_SYNC))
    .finally(() => directory.close());
}

export class Directory {
  #path;

  /** @param {string} path */
  constructor(path) {
    this.#path = path;
  }

  /** @param {string} name @param {Uint8Array} bytes */
  async create(name, bytes) {
    // A hard link never replaces a file. Where there are none, as on FAT, SMB and many FUSE file
    // systems, this fails, and the sidecar uses `write`.
    return this.#put(name, bytes, (from, to) =>
      link(from, to).then(() => true, ignoring('EEXIST')),
    );
  }

  /** @param {string} name @param {Uint8Array} bytes */
  async write(name, bytes) {
    await this.#put(name, bytes, rename);
  }

  /**
   * Writes a file atomically and durably. Returns whether `publish` has returned true.
   *
   * @param {string} name
   * @param {Uint8Array} bytes
   * @param {(from: string, to: string) => Promise<unknown>} publish gives the file its final name
   */
  async #put(name, bytes, publish) {
    const path = resolve(this.#path, name);
    const temporary = join(dirname(path), `.new-${crypto.randomUUID()}`);
    createDirectory(dirname(path), 0o777);
    try {
      // The archive holds all data, so only its owner may read it.
      const file = await open(temporary, 'wx', 0o600);
      await file
        .writeFile(bytes)
        .then(() => sync(file))
        .finally(() => file.close());
      const isNew = (await publish(temporary, path)) === true;
      await syncDirectory(dirname(path));
      return isNew;
    } finally {
      await rm(temporary, { force: true });
    }
  }

  /** @param {string} name */
  async read(name) {
    return readFile(join(this.#path, name));
  }

  /** @param {string} name */
  async remove(name) {
    await rm(join(this.#path, name), { force: true });
    // Remove the parent directory if it is now empty; otherwise `rmdir` fails, which is fine.
    await rmdir(dirname(join(this.#path, name))).catch(() => {});
  }

  /** @param {string} directory @param {string} after @returns {Promise<string[]>} */
  async list(directory, after) {
    const names = await Promise.all(
      (await this.#entries(directory)).map(async (entry) => {
        const name = `${directory}/${entry.name}`;
        if (entry.isDirectory()) return this.list(name, after);
        // Skip empty files: a page leaves one if its browser is killed during a write.
        return name > after && (await stat(join(this.#path, name)).catch(ignoring('ENOENT')))?.size
          ? [name]
          : [];
      }),
    );
    return names.flat();
  }

  async directories() {
    return (await this.#entries('.'))
      .filter((entry) => entry.isDirectory())
      .map(({ name }) => name);
  }

  /** @param {string} directory */
  #entries(directory) {
    return readdir(join(this.#path, directory), { withFileTypes: true }).catch((error) => {
      if (error.code === 'ENOENT') return [];
      throw error;
    });
  }
}
