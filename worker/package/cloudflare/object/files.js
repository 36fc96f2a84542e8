// A member's directory in the SQLite of its object, as the module wants it. A file is pages, each a
// row, that are written when the member flushes, and only if they have changed. What reveals a
// flush waits for it outside of here: the platform holds all that an object says until its rows are
// durable, and ends the object if they cannot be.

import { FILE_PAGES, PAGE_BYTES } from './tables.js';

// Pages of a file that stay in memory after they were written.
const KEPT_PAGES = 16;
// A file with this many changed pages is saved before its flush: the copy of a store has none.
const CHANGED_PAGES = 1024;
// The part of a database that files may fill: SQLite takes up to 4,612 bytes for a page's row.
const FILES_PART = 6 / 7;
// The part that logs may take besides, so that deletions still work when the files are full.
const LOGS_PART = 1 / 64;
// The part of its quota from which a store's database has its pages packed, and the least size.
const PACKING_PART = 1 / 4;
const PACKING_MIN_BYTES = 1024 * 1024;
// What a byte of a packed file takes in the database. Small rows take less; others may take more, but
// the quota bounds them.
const PACKED_PART = 2 / 3;

// A page without the zeros at its end.
function trimmed(page) {
  const words = new Uint32Array(page.buffer);
  let count = words.length;
  while (count > 0 && words[count - 1] === 0) count -= 1;
  return page.subarray(0, 4 * count);
}

// The methods of a `FileSystemSyncAccessHandle` that the module calls.
class Handle {
  #files;
  #name;
  // A new file has no row and no id until it is saved.
  #id;
  #size;
  #savedSize;
  // Where no rows are yet, or none count any more: what lies behind is zeros.
  #savedPages;
  // From here on rows go at the next flush: until then the file is as it was.
  #cut = FILE_PAGES;
  #pages = new Map();
  #changed = new Set();

  constructor(files, name, { id, size = 0 } = {}) {
    this.#name = name;
    this.#files = files;
    this.#id = id;
    this.#size = size;
    this.#savedSize = size;
    this.#savedPages = Math.ceil(size / PAGE_BYTES);
    if (id !== undefined && files.tables.hasGarbage) this.#savedPages = files.tables.pageCount(id);
  }

  // redb reads no page that it has not written, so its file may grow over garbage.
  get #isStore() {
    return this.#name.startsWith('store-');
  }

  read(into, { at }) {
    const length = Math.max(0, Math.min(into.length, this.#size - at));
    const place = (number, page) => {
      const start = number * PAGE_BYTES - at;
      into.set(page.subarray(Math.max(0, -start), length - start), Math.max(0, start));
    };
    const first = Math.floor(at / PAGE_BYTES);
    const end = length === 0 ? first : Math.ceil((at + length) / PAGE_BYTES);
    const saved = Math.min(end, this.#savedPages);
    into.fill(0, 0, length);
    if (first < saved) {
      const rows = this.#files.tables.pages(this.#row(first), this.#row(saved));
      for (const { data, id } of rows) place(id - this.#row(0), new Uint8Array(data));
    }
    for (let number = first; number < end; number += 1) {
      if (this.#changed.has(number)) place(number, this.#pages.get(number));
    }
    return length;
  }

  write(bytes, { at }) {
    if (at + bytes.length > this.#size) this.#resize(at + bytes.length);
    this.#eachPage(at, bytes.length, (number, from, to, done) => {
      const page = to - from === PAGE_BYTES ? this.#fresh(number) : this.#page(number);
      page.set(bytes.subarray(done, done + to - from), from);
      this.#changed.add(number);
    });
    if (this.#changed.size > CHANGED_PAGES) this.#saveAll();
    return bytes.length;
  }

  truncate(length) {
    if (length < this.#size) {
      const kept = Math.ceil(length / PAGE_BYTES);
      for (const number of this.#pages.keys()) {
        if (number >= kept) this.#pages.delete(number);
      }
      for (const number of this.#changed) {
        if (number >= kept) this.#changed.delete(number);
      }
      this.#cut = Math.min(this.#cut, kept);
      this.#savedPages = Math.min(this.#savedPages, kept);
      const inside = length % PAGE_BYTES;
      if (inside > 0) {
        this.#page(kept - 1).fill(0, inside);
        this.#changed.add(kept - 1);
      }
    }
    this.#resize(length);
  }

  getSize() {
    return this.#size;
  }

  flush() {
    if (!this.#files.isOpening || !this.#isStore) this.#saveAll();
  }

  #saveAll() {
    const { tables } = this.#files;
    if (!tables.exist) return;
    this.#files.onSave();
    if (this.#id === undefined) {
      this.#id = tables.addFile(this.#name, this.#size);
      this.#savedSize = this.#size;
    }
    if (this.#cut < FILE_PAGES) {
      const isClean = tables.cut(this.#id, this.#cut, this.#isStore);
      if (!isClean) this.#savedPages = tables.pageCount(this.#id);
      this.#cut = FILE_PAGES;
    }
    const packs = !this.#name.startsWith('log-') && this.#files.packs;
    for (const number of this.#changed) this.#save(number, this.#pages.get(number), packs);
    this.#changed.clear();
    if (this.#size !== this.#savedSize) {
      tables.setSize(this.#id, this.#size);
      this.#savedSize = this.#size;
    }
    this.#forget();
  }

  // What was not flushed is not kept.
  close() {
    this.#files.resized(this.#size, this.#savedSize, Infinity);
    this.#pages.clear();
    this.#changed.clear();
  }

  // The oldest that are written go first.
  #forget() {
    if (this.#pages.size - this.#changed.size <= KEPT_PAGES) return;
    for (const number of this.#pages.keys()) {
      if (!this.#changed.has(number)) this.#pages.delete(number);
      if (this.#pages.size - this.#changed.size <= KEPT_PAGES / 2) return;
    }
  }

  #row(number) {
    return this.#id * FILE_PAGES + number;
  }

  #resize(length) {
    const extra = this.#name.startsWith('log-') ? this.#files.logRoom : 0;
    this.#files.resized(this.#size, length, extra);
    this.#size = length;
  }

  #eachPage(at, length, take) {
    for (let done = 0; done < length;) {
      const from = (at + done) % PAGE_BYTES;
      const to = Math.min(PAGE_BYTES, from + length - done);
      take(Math.floor((at + done) / PAGE_BYTES), from, to, done);
      done += to - from;
    }
  }

  #page(number) {
    const known = this.#pages.get(number);
    if (known) return known;
    const page = this.#fresh(number);
    if (number < this.#savedPages) {
      const [row] = this.#files.tables.pages(this.#row(number), this.#row(number + 1));
      if (row) page.set(new Uint8Array(row.data));
    }
    return page;
  }

  #fresh(number) {
    const page = this.#pages.get(number) ?? new Uint8Array(PAGE_BYTES);
    this.#pages.set(number, page);
    return page;
  }

  // A page of zeros has no row: a new log is five megabytes of them.
  #save(number, page, packs) {
    const data = trimmed(page);
    if (data.length > 0) {
      this.#files.tables.setPage(this.#row(number), data, packs);
      this.#savedPages = Math.max(this.#savedPages, number + 1);
    } else if (number < this.#savedPages) {
      this.#files.tables.removePage(this.#row(number));
    }
  }
}

export class SqlFiles {
  #tables;
  #room;
  #bytes;
  // The quota of a store. The files of other members are never packed.
  quotaBytes = Infinity;
  // The bytes that logs may take beyond the room.
  logRoom;
  isOpening = false;
  // Is called before a file's rows are written.
  onSave = () => {};

  // `bytes` are the most that the database may have: less than the platform gives, as an object whose
  // database is full could not even say so.
  constructor(tables, bytes) {
    this.#tables = tables;
    this.#bytes = bytes;
    const size = tables.files().reduce((sum, file) => sum + file.size, 0);
    this.#room = Math.floor(bytes * FILES_PART) - size;
    this.logRoom = bytes * LOGS_PART + Math.max(0, -this.#room);
  }

  get tables() {
    if (!this.#tables) throw new Error('the files are detached from their object');
    return this.#tables;
  }

  get packs() {
    const least = Math.max(this.quotaBytes * PACKING_PART, PACKING_MIN_BYTES);
    return least < Infinity && this.tables.databaseBytes > least;
  }

  // Lets files that are only in memory so far be saved, at their next flush.
  attach(tables) {
    this.#tables = tables;
  }

  // Lets all further calls fail, as after a crash.
  detach() {
    this.#tables = undefined;
  }

  // Runs `open`, which starts a member. redb writes to the store's file on opening it, and nothing
  // else depends on that. So those pages wait for the file's next flush, which saves all or none: a
  // crash before it is like one before the start.
  whileOpening(open) {
    this.isOpening = true;
    try {
      return open();
    } finally {
      this.isOpening = false;
    }
  }

  names() {
    return this.tables.files().map(({ name }) => name);
  }

  open(name) {
    return new Handle(this, name, this.tables.find(name));
  }

  remove(name) {
    const { id, size } = this.tables.find(name) ?? {};
    if (id === undefined) return;
    this.tables.removeFile(id);
    this.resized(size, 0);
  }

  rename(from, to) {
    this.tables.rename(from, to);
  }

  // A file takes room, with `extra` bytes beyond it at most, or gives some back.
  resized(from, to, extra = 0) {
    if (to > from && to - from > this.#room + extra && !this.#fitsPacked(to - from, extra)) {
      throw new DOMException(`the database has no room for ${to - from} bytes more`,
        'QuotaExceededError');
    }
    this.#room -= to - from;
  }

  // Packed files are longer than their rows. A file grows only when it is full, so the database's
  // size counts what it has so far. The quota ends the writes before a large growth is filled.
  #fitsPacked(growth, extra) {
    const needed = Math.min(growth * PACKED_PART, this.quotaBytes);
    return this.packs && this.tables.databaseBytes + needed <= this.#bytes + extra;
  }
}
