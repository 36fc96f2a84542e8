// A member's directory in memory. It knows which bytes are synced, because only those survive a
// crash. Its methods are those of `Files` in worker/disk.

export const PAGE_BYTES = 4096;

/**
 * The synced content of a file. Pages of zeros are left out, because a member reserves megabytes
 * that it rarely uses. A page is never changed, so copies of a file share it.
 *
 * @typedef {{ size: number, pages: Map<number, Uint8Array> }} Content
 */

/** @typedef {Map<string, Content>} Directory The synced files, by name. */

export class MemoryFiles {
  /** @type {Map<string, MemoryFile>} */
  #files;

  /** @param {Directory} directory */
  constructor(directory) {
    this.#files = new Map([...directory].map(([name, content]) => [name, new MemoryFile(content)]));
  }

  /**
   * The files that a power failure would leave now.
   *
   * @returns {Directory}
   */
  synced() {
    return new Map([...this.#files].map(([name, file]) => [name, file.synced()]));
  }

  names() {
    return [...this.#files.keys()];
  }

  /** @param {string} name */
  open(name) {
    if (!this.#files.has(name))
      this.#files.set(name, new MemoryFile({ size: 0, pages: new Map() }));
    return this.#files.get(name);
  }

  /** @param {string} name */
  remove(name) {
    this.#files.delete(name);
  }
}

/** The methods of a `FileSystemSyncAccessHandle` that a member calls. */
class MemoryFile {
  #synced;
  #size;
  /**
   * The pages changed since the sync; null if cut off.
   *
   * @type {Map<number, Uint8Array | null>}
   */
  #unsynced = new Map();

  /** @param {Content} content */
  constructor({ size, pages }) {
    this.#synced = { size, pages: new Map(pages) };
    this.#size = size;
  }

  /** @returns {Content} */
  synced() {
    return { size: this.#synced.size, pages: new Map(this.#synced.pages) };
  }

  /**
   * @param {Uint8Array} into
   * @param {{ at: number }} options
   */
  read(into, { at }) {
    const length = Math.max(0, Math.min(into.length, this.#size - at));
    for (const { number, offset, part } of pieces(into.subarray(0, length), at)) {
      const page = this.#page(number);
      if (page) part.set(page.subarray(offset, offset + part.length));
      else part.fill(0);
    }
    return length;
  }

  /**
   * @param {Uint8Array} bytes
   * @param {{ at: number }} options
   */
  write(bytes, { at }) {
    for (const { number, offset, part } of pieces(bytes, at)) {
      if (this.#page(number) || !isZeros(part)) this.#writable(number).set(part, offset);
    }
    this.#size = Math.max(this.#size, at + bytes.length);
    return bytes.length;
  }

  /** @param {number} size */
  truncate(size) {
    for (
      let number = Math.floor(size / PAGE_BYTES);
      number * PAGE_BYTES < this.#size;
      number += 1
    ) {
      if (!this.#page(number)) continue;
      if (number * PAGE_BYTES < size) this.#writable(number).fill(0, size % PAGE_BYTES);
      else this.#unsynced.set(number, null);
    }
    this.#size = size;
  }

  getSize() {
    return this.#size;
  }

  flush() {
    for (const [number, page] of this.#unsynced) {
      if (page) this.#synced.pages.set(number, page);
      else this.#synced.pages.delete(number);
    }
    this.#unsynced.clear();
    this.#synced.size = this.#size;
  }

  close() {}

  /** @param {number} number */
  #page(number) {
    return this.#unsynced.has(number) ? this.#unsynced.get(number) : this.#synced.pages.get(number);
  }

  /** @param {number} number */
  #writable(number) {
    const page =
      this.#unsynced.get(number) ?? this.#page(number)?.slice() ?? new Uint8Array(PAGE_BYTES);
    this.#unsynced.set(number, page);
    return page;
  }
}

/**
 * Splits bytes that belong at a position of a file at the borders of its pages.
 *
 * @param {Uint8Array} bytes
 * @param {number} at
 */
function* pieces(bytes, at) {
  for (let done = 0; done < bytes.length;) {
    const offset = (at + done) % PAGE_BYTES;
    const part = bytes.subarray(done, done + PAGE_BYTES - offset);
    yield { number: Math.floor((at + done) / PAGE_BYTES), offset, part };
    done += part.length;
  }
}

/** @param {Uint8Array} bytes */
function isZeros(bytes) {
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  let at = 0;
  while (at + 4 <= bytes.length && view.getInt32(at) === 0) at += 4;
  while (at < bytes.length && bytes[at] === 0) at += 1;
  return at === bytes.length;
}
