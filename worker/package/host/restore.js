// Restores a backup into the directory of a store's member. The log is begun last, and a start
// removes a store file that no log names. So a restore that is cut off can be repeated.

import { backupReader } from '../client/backup-file.js';
import { Code, EtcdError } from '../client/error.js';
import { nextTurn } from '../client/time.js';
import { RESTORED_FILE } from '../generated/constants.js';
import { instantiate as instantiateSidecar } from '../generated/kvorum_sidecar.js';
import { instantiate } from '../generated/kvorum_worker.js';

/** @import { BackupFile } from '../client/backup-file.js' */

/**
 * @typedef {object} Order
 * @property {string} dir the member's directory
 * @property {object} options those of the member
 * @property {WebAssembly.Module} module
 * @property {WebAssembly.Module} sidecar
 */

/** @param {string} dir */
export const notNew = (dir) =>
  new EtcdError(
    Code.AlreadyExists,
    `kvorum: ${dir} is not empty: restore into a new directory, or pass replace: true`,
    { kind: 'DirectoryNotEmpty' },
  );

/**
 * @param {{ remove(name: string): void, names(): string[], close(): unknown }} files are closed at the end
 * @param {Order} order
 * @param {() => Promise<BackupFile>} openBackup
 * @returns {Promise<{ hasAuth: boolean }>} whether the backup has authentication enabled
 */
export async function restoreInto(files, { dir, options, module, sidecar }, openBackup) {
  try {
    const wasm = await instantiate(module);
    const disk = wasm.Disk.onFiles(files);
    if (!wasm.isNew(options, disk)) throw notNew(dir);
    const nextPart = backupReader(await instantiateSidecar(sidecar), await openBackup());
    const store = new wasm.Restore(options, disk);
    let digest, hasAuth;
    try {
      for (let part; (part = nextPart());) {
        store.add(part);
        await new Promise((resume) => nextTurn(() => resume(undefined)));
      }
      hasAuth = store.hasAuth();
      digest = store.finish();
    } catch (error) {
      store.restart();
      if (files.names().includes(RESTORED_FILE)) files.remove(RESTORED_FILE);
      throw error;
    }
    wasm.beginLog(options, disk, digest);
    return { hasAuth };
  } finally {
    await files.close();
  }
}
