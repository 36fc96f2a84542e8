// Archive storage in a directory: see `Storage` in crates/sidecar/src/archive/objects.rs.

/// <reference types="node" />

import { link, mkdir, open, readFile, readdir, rm, rmdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';

export class Directory {
  #path;

  /** @param {string} path */
  constructor(path) {
    this.#path = path;
  }

  /** @param {string} name @param {Uint8Array} bytes */
  async create(name, bytes) {
    const path = join(this.#path, name);
    const temporary = join(dirname(path), `.new-${crypto.randomUUID()}`);
    await mkdir(dirname(path), { recursive: true });
    try {
      // The archive holds all data, so only its owner may read it.
      const file = await open(temporary, 'wx', 0o600);
      await file.writeFile(bytes).then(() => file.sync()).finally(() => file.close());
      // Unlike a rename, a link never replaces another file.
      await link(temporary, path);
      const parent = await open(dirname(path));
      await parent.sync().finally(() => parent.close());
      return true;
    } catch (error) {
      if (/** @type {NodeJS.ErrnoException} */ (error).code === 'EEXIST') return false;
      throw error;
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
    const names = await Promise.all((await this.#entries(directory)).map((entry) => {
      const name = `${directory}/${entry.name}`;
      return entry.isDirectory() ? this.list(name, after) : name;
    }));
    return names.flat().filter((name) => name > after);
  }

  async directories() {
    return (await this.#entries('.')).filter((entry) => entry.isDirectory()).map(({ name }) => name);
  }

  /** @param {string} directory */
  #entries(directory) {
    return readdir(join(this.#path, directory), { withFileTypes: true }).catch((error) => {
      if (error.code === 'ENOENT') return [];
      throw error;
    });
  }
}
