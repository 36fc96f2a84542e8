// A member's directory on Node's file system, as the module wants it.

import {
  chmodSync, closeSync, constants, existsSync, fstatSync, ftruncateSync,
  openSync, readSync, readdirSync, realpathSync, statSync, unlinkSync, writeSync,
} from 'node:fs';
import { dirname, join } from 'node:path';

import { replaceDatabaseLink } from './database-link.js';
import { createDirectory, syncData, syncDirectory } from './durable.js';
import { freeBytes } from './free-space.js';
import { isLockFile, own } from './owner.js';

// The files with a member's data. The directory may have others, too.
const DATA = /^(log-|store-|reserve$)/;
const ZEROS = Buffer.alloc(1024 * 1024);
// A file that grows by more than this is the store's, which doubles. To write as many zeros at once
// would hold the member for as long as there is data.
const WRITTEN_BYTES = 8 * 1024 * 1024;
// What a disk has beyond what a file needs, for what else is written meanwhile.
const SPARE_BYTES = 16 * 1024 * 1024;
const PAGE_BYTES = 4096;
const FILL_AGAIN_MS = 1000;

const isZeros = (bytes) => bytes.equals(ZEROS.subarray(0, bytes.length));

// The kinds of errors that the module knows are those of browsers.
function browsers(error) {
  const full = error.code === 'ENOSPC' || error.code === 'EDQUOT';
  return full ? new DOMException(error.message, 'QuotaExceededError') : error;
}

function attempt(work) {
  try {
    return work();
  } catch (error) {
    throw browsers(error);
  }
}

// Takes other users' permissions from a file, such as a copy has. Windows has no such modes.
function restrict(path) {
  if (process.platform === 'win32') return;
  try {
    const { mode } = statSync(path);
    if (mode & 0o077) chmodSync(path, mode & 0o700);
  } catch (error) {
    console.warn(`kvorum: other users may be able to read ${path}:`, error.message);
  }
}

// Only `kvorum server` imports what a restore or etcd has left in `member`. Without this check, the
// member would start without that data.
function refuseRestored(path) {
  const has = (name) => existsSync(join(path, name));
  const hasLog = readdirSync(path).some((name) => name.startsWith('log-'));
  const isUnmarked = has('imports-marked') && !has('member/imported');
  if (has('member/digest') || (has('member/snap/db') && (!hasLog || isUnmarked))) {
    throw new Error(`${path} has a restored backup or etcd's data in \`member\`, which only \`kvorum server\` `
      + 'imports: start that on the directory once, or remove `member`');
  }
}

// The methods of a `FileSystemSyncAccessHandle` that the module calls.
class Handle {
  #path;
  #fd;
  // Where it only says that it is longer.
  #hole = { at: Infinity, end: 0 };
  #filling;
  #onUnlinked;

  constructor(path, onUnlinked) {
    this.#path = path;
    this.#fd = openSync(path, constants.O_RDWR | constants.O_CREAT, 0o600);
    // Some file systems count no links.
    if (fstatSync(this.#fd).nlink > 0) this.#onUnlinked = onUnlinked;
  }

  read(into, { at }) {
    return attempt(() => readSync(this.#fd, into, 0, into.length, at));
  }

  write(bytes, { at }) {
    return attempt(() => {
      let written = 0;
      while (written < bytes.length) {
        written += writeSync(this.#fd, bytes, written, bytes.length - written, at + written);
      }
      return written;
    });
  }

  // Of a file that only says that it is longer the disk may turn out to be full at any write,
  // which is the end of the store until there is room. So what is new is written; if that is much
  // there has to be room for it now, and it is written in the turns that follow.
  truncate(length) {
    attempt(() => {
      const old = this.getSize();
      if (length - old > WRITTEN_BYTES) this.#need(length - old + SPARE_BYTES);
      if (length <= old || length - old > WRITTEN_BYTES) {
        ftruncateSync(this.#fd, length);
        this.#hole = { at: Math.min(this.#hole.at, old), end: length };
        this.#fillLater(0);
        return;
      }
      try {
        for (let at = old; at < length; at += ZEROS.length) {
          this.write(ZEROS.subarray(0, Math.min(ZEROS.length, length - at)), { at });
        }
      } catch (error) {
        ftruncateSync(this.#fd, old);
        throw error;
      }
    });
  }

  #need(bytes) {
    if ((freeBytes(this.#path) ?? Infinity) >= bytes) return;
    const text = `${this.#path} needs ${bytes} bytes more, and there is no such room`;
    throw Object.assign(new Error(text), { code: 'ENOSPC' });
  }

  #fillLater(ms) {
    clearTimeout(this.#filling);
    if (this.#hole.at >= this.#hole.end) return;
    this.#filling = setTimeout(() => this.#fill(), ms);
    this.#filling.unref();
  }

  // Writes zeros where there are zeros: a page of the hole then has its place on the disk. What
  // the store has written there meanwhile is left alone.
  #fill() {
    const { at, end } = this.#hole;
    const piece = Buffer.alloc(Math.min(ZEROS.length, end - at));
    try {
      this.read(piece, { at });
      const step = isZeros(piece) ? piece.length : PAGE_BYTES;
      for (let from = 0; from < piece.length; from += step) {
        const part = piece.subarray(from, from + step);
        if (isZeros(part)) this.write(part, { at: at + from });
      }
      this.#hole.at += piece.length;
      this.#fillLater(0);
    } catch (error) {
      console.warn(`kvorum: no room for all of ${this.#path} yet:`, error.message);
      this.#fillLater(FILL_AGAIN_MS);
    }
  }

  getSize() {
    return attempt(() => fstatSync(this.#fd).size);
  }

  flush() {
    attempt(() => syncData(this.#fd));
    // Writes to a deleted file succeed, and must not be acknowledged.
    if (fstatSync(this.#fd).nlink === 0) this.#onUnlinked?.();
  }

  close() {
    clearTimeout(this.#filling);
    if (this.#fd !== null) closeSync(this.#fd);
    this.#fd = null;
  }
}

export class NodeFiles {
  areOnFileSystem = true;
  #path;
  #disown;
  // For each file that the member has opened and not removed, what fails its sync if others delete it.
  #guards = new Map();
  #hasLostFile = false;

  // Opens a directory, and makes it if it is missing. Nobody else may have it open.
  static async open(path) {
    createDirectory(path);
    syncDirectory(dirname(path));
    const files = new NodeFiles();
    files.#path = realpathSync(path);
    refuseRestored(files.#path);
    files.#disown = await own(files.#path);
    try {
      replaceDatabaseLink(files.#path);
      for (const name of files.names()) if (DATA.test(name)) restrict(join(files.#path, name));
    } catch (error) {
      files.close();
      throw error;
    }
    return files;
  }

  get freeBytes() {
    return freeBytes(this.#path);
  }

  names() {
    return readdirSync(this.#path).filter((name) => !isLockFile(name));
  }

  open(name) {
    return attempt(() => {
      const fresh = !this.names().includes(name);
      const handle = new Handle(join(this.#path, name), this.#guardOf(name));
      if (fresh) syncDirectory(this.#path);
      return handle;
    });
  }

  #guardOf(name) {
    const guard = this.#guards.get(name) ?? (() => {
      if (this.#guards.get(name) !== guard) return;
      this.#hasLostFile = true;
      throw new Error(this.loss);
    });
    this.#guards.set(name, guard);
    return guard;
  }

  // Why the member has failed, if that is because its files are gone.
  get loss() {
    if (!this.#hasLostFile && existsSync(this.#path)) return undefined;
    return `kvorum: the directory ${this.#path} was deleted, or files in it, while it was open: `
      + 'restore a backup, or delete what is left and open it again to begin without data';
  }

  remove(name) {
    attempt(() => unlinkSync(join(this.#path, name)));
    this.#guards.delete(name);
  }

  close() {
    this.#disown?.();
    this.#disown = undefined;
  }
}
