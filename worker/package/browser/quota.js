// Gives unused quota back to the browser. Chromium charges an open file for its largest size so far,
// rounded up to a power of two, until the file is closed. A member at the quota would therefore stay
// full after its data was deleted. So a refused write reopens the files whose size has changed.

/** @import { OpfsFiles } from './opfs.js' */

/** Makes the handles of a directory replaceable. The caller must hold the directory's lock. */
export class ReopeningFiles {
  closesHandles = true;
  #files;
  #whilePaused;
  /** @type {Map<string, Handle>} */
  #handles = new Map();
  #isReopening = false;

  /**
   * @param {OpfsFiles} files
   * @param {(work: () => Promise<void>) => Promise<void>} whilePaused holds the member up meanwhile
   */
  constructor(files, whilePaused) {
    this.#files = files;
    this.#whilePaused = whilePaused;
  }

  names() {
    return this.#files.names();
  }

  /** @param {string} name */
  open(name) {
    const file = this.#files.open(name);
    if (file && !this.#handles.has(name)) {
      // The member is in the middle of a call when a write is refused.
      this.#handles.set(name, new Handle(file, () => queueMicrotask(() => this.#reopen())));
    }
    return this.#handles.get(name);
  }

  /** @param {string} name */
  remove(name) {
    this.#handles.delete(name);
    this.#files.remove(name);
  }

  close() {
    this.#handles.clear();
    return this.#files.close();
  }

  async #reopen() {
    if (this.#isReopening || this.#handles.size === 0) return;
    this.#isReopening = true;
    await this.#whilePaused(async () => {
      for (const [name, handle] of this.#handles) {
        if (handle.wasResized()) handle.use(await this.#files.reopen(name));
      }
    });
    this.#isReopening = false;
  }
}

/** A `FileSystemSyncAccessHandle` that outlasts the reopening of its file. */
class Handle {
  /** @type {any} */
  #file;
  #askToReopen;
  #openedBytes = 0;
  #largestBytes = 0;

  /** @param {any} file @param {() => void} askToReopen */
  constructor(file, askToReopen) {
    this.#askToReopen = askToReopen;
    this.use(file);
  }

  /** @param {any} file */
  use(file) {
    this.#file = file;
    this.#openedBytes = this.#largestBytes = file.getSize();
  }

  wasResized() {
    return this.getSize() !== this.#openedBytes || this.#largestBytes > this.#openedBytes;
  }

  getSize() {
    return this.#file.getSize();
  }

  flush() {
    this.#file.flush();
  }

  /** @param {Uint8Array} bytes @param {{ at: number }} options */
  read(bytes, options) {
    return this.#file.read(bytes, options);
  }

  /** @param {Uint8Array} bytes @param {{ at: number }} options */
  write(bytes, options) {
    return this.#notingRefusal(() => this.#file.write(bytes, options));
  }

  /** @param {number} size */
  truncate(size) {
    // Chromium would charge for the rounded size again.
    if (size === this.getSize()) return;
    this.#largestBytes = Math.max(this.#largestBytes, this.getSize());
    this.#notingRefusal(() => this.#file.truncate(size));
    // The reserve is emptied so that other files can have its space.
    if (size === 0) this.#askToReopen();
  }

  /** @param {() => unknown} change */
  #notingRefusal(change) {
    try {
      return change();
    } catch (/** @type {any} */ error) {
      if (error.name === 'QuotaExceededError') this.#askToReopen();
      throw error;
    }
  }
}
