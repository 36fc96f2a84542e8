// A Worker that prepares a restore in a page, while the old cluster runs on. It reads a backup or
// an archive in slices, and writes a store for each member of the new cluster. restore.js starts it.
//
//   backup ──► BackupReader ─┐                 ┌─► Restore ──► the first store ──► its copies
//                            ├─► parts, Tally ─┤
//   folder ──► Sidecar ──────┘                 └─► blobs, if the browser gives no files

/// <reference lib="dom" />

import { answerRemoval } from '../../worker/package/browser/removal.js';
import { RESTORED_FILE } from '../../worker/package/generated/constants.js';
import { restoreArchive } from '../../worker/package/host/archive-restore.js';
import { createSidecar } from './folder.js';
import { unpacked } from './unpack.js';
import { loadModule } from './wasm.js';

const COPY_BYTES = 4 * 1024 * 1024;
/** The limit on the history that members in memory restore. Each of them holds all of it. */
const IN_MEMORY_BYTES = 256_000_000;

/**
 * @typedef {object} Job
 * @property {File} [file] a backup
 * @property {FileSystemDirectoryHandle} [folder] an archive
 * @property {string} [at] the moment in the archive
 * @property {number} members the number of members
 * @property {FileSystemDirectoryHandle} [staging] where the stores go, each named by its number
 */

/**
 * The receiver of the parts of a history.
 * @typedef {object} Store
 * @property {() => void} restart
 * @property {(part: Uint8Array<ArrayBuffer>) => void} add
 * @property {() => Promise<object>} finish resolves to the fields of `Backup` in restore.js
 * @property {(bytes: number) => Promise<void> | void} check throws if this much cannot be stored
 */

/** @type {any} the module sidecar/, which reads backups, too */
let reading;

/** @param {string | undefined} progress */
const show = (progress) => progress && self.postMessage({ progress });

/**
 * Passes all parts of a backup to `add`. Returns whether the file has a checksum.
 * @param {File} file
 * @param {string} activity
 * @param {boolean} verify
 * @param {Store['add']} add
 */
function readBackup(file, activity, verify, add) {
  const slices = new /** @type {any} */ (globalThis).FileReaderSync();
  /** @param {number} at @param {number} count */
  const read = (at, count) => new Uint8Array(slices.readAsArrayBuffer(file.slice(at, at + count)));
  const reader = new reading.BackupReader({ size: file.size, read }, verify);
  const { hasChecksum } = reader;
  const meter = new reading.Meter(activity);
  for (let part = reader.nextPart(); part; part = reader.nextPart()) {
    add(part);
    show(meter.update(reader.done, file.size));
  }
  reader.free();
  return hasChecksum;
}

/** @param {FileSystemDirectoryHandle} directory @param {number} number @returns {Promise<any>} */
async function openStore(directory, number) {
  const file = await directory.getFileHandle(`${number}`, { create: true });
  return /** @type {any} */ (file).createSyncAccessHandle();
}

/** @param {number} bytes @param {number} free */
function noSpace(bytes, free) {
  const [needed, left] = [bytes, Math.max(0, free)].map(reading.formatSize);
  return new Error(
    `the new members need at least ${needed}, and this browser has ${left} free for ` +
      'the page. Private windows get little space. The old cluster is unchanged',
  );
}

/** @param {number} bytes */
async function checkSpace(bytes) {
  const { quota = Infinity, usage = 0 } = await navigator.storage
    .estimate()
    .catch(() => ({ quota: Infinity, usage: 0 }));
  if (bytes > quota - usage) throw noSpace(bytes, quota - usage);
}

/**
 * Writes the first store, and copies it for the other members.
 * @param {FileSystemDirectoryHandle} staging
 * @param {number} members
 * @returns {Promise<Store | undefined>} undefined if the browser gives no files
 */
async function inFiles(staging, members) {
  const first = await openStore(staging, 0).catch(() => undefined);
  if (!first) return undefined;
  const node = await loadModule('member');
  // The module closes the file when it restarts, and OPFS could not open it again at once.
  const methods = ['read', 'write', 'truncate', 'getSize', 'flush'];
  const kept = {
    ...Object.fromEntries(methods.map((name) => [name, first[name].bind(first)])),
    close() {},
  };
  const restore = new node.Restore(
    {},
    node.Disk.onFiles({ names: () => [RESTORED_FILE], open: () => kept }),
  );
  const finish = async () => {
    const digest = restore.finish();
    const [size, block] = [first.getSize(), new Uint8Array(COPY_BYTES)];
    const meter = new reading.Meter('Copying it for the other members');
    await checkSpace((members - 1) * size);
    for (let number = 1; number < members; number += 1) {
      const copy = await openStore(staging, number);
      for (let at = 0; at < size; at += COPY_BYTES) {
        const bytes = block.subarray(0, first.read(block, { at }));
        if (bytes.length < Math.min(COPY_BYTES, size - at))
          throw new Error('the store cannot be read');
        if (copy.write(bytes, { at }) < bytes.length)
          throw Object.assign(new Error('the disk is full'), { kind: 'DiskFull' });
        show(meter.update((number - 1) * size + at, (members - 1) * size));
      }
      copy.flush();
      copy.close();
    }
    first.close();
    return { digest };
  };
  const check = (/** @type {number} */ bytes) => checkSpace(members * bytes);
  return { restart: () => restore.restart(), add: (part) => restore.add(part), finish, check };
}

/** Keeps the parts, from which each member writes its own store. @returns {Store} */
function inMemory() {
  /** @type {Blob[]} */
  let parts = [];
  let total = 0;
  const check = (/** @type {number} */ bytes) => {
    if (bytes <= IN_MEMORY_BYTES) return;
    throw new Error(
      'this browser gives the page no files, and members in memory restore at most ' +
        `${reading.formatSize(IN_MEMORY_BYTES)}. Use a window that is not private, or \`kvorum server\``,
    );
  };
  return {
    restart() {
      [parts, total] = [[], 0];
    },
    add(part) {
      check((total += part.length));
      parts.push(new Blob([part]));
    },
    finish: async () => ({ parts }),
    check,
  };
}

/** @param {Job} job */
async function prepare({ file: chosen, folder, at, members, staging }) {
  reading = await loadModule('sidecar');
  const store = (staging && (await inFiles(staging, members))) ?? inMemory();
  let tally = new reading.Tally();
  let token;
  let warning = '';
  if (chosen) {
    const { file, warning: passedOver } = await unpacked(chosen, show);
    const isChecked = readBackup(file, 'Checking the file', true, (part) => tally.add(part));
    if (!isChecked) warning = ' The file has no checksum, so damage to its values cannot be found.';
    warning += passedOver;
    await store.check(tally.bytes);
    readBackup(file, 'Writing the new store', false, store.add);
  } else {
    const sidecar = await createSidecar(folder, at || 'true');
    token = await restoreArchive(sidecar, true, {
      onProgress: show,
      restart() {
        tally.free();
        tally = new reading.Tally();
        store.restart();
      },
      /** @param {Uint8Array<ArrayBuffer>} part */
      add(part) {
        tally.add(part);
        store.add(part);
      },
    });
    if (token === undefined) throw new Error(`the folder “${folder?.name}” has no archive`);
  }
  return { summary: tally.describe() + warning, backup: { ...(await store.finish()), token } };
}

self.onmessage = async ({ data }) => {
  try {
    self.postMessage(await (data.type === 'remove' ? answerRemoval(data) : prepare(data)));
  } catch (error) {
    const { name, message, kind } = /** @type {Error & { kind?: string }} */ (error);
    const isFull = name === 'QuotaExceededError' || kind === 'DiskFull';
    const full =
      'this browser has too little space for the new members beside the old ones. ' +
      'Private windows get little space. The old cluster is unchanged';
    self.postMessage({ why: isFull ? full : message });
  }
};
