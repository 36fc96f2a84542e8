// `openStore`: a single member in a directory, with the upkeep and the backups of a store.

import { abortable } from '../client/abortable.js';
import { taking, limitArguments } from '../client/arguments.js';
import { checkBackup } from '../client/backup-file.js';
import { kindOfFileError, kindOfText } from '../client/error-kinds.js';
import { Code, EtcdError } from '../client/error.js';
import { exportOf, prepend, signalOfFile, streamOf } from '../client/export.js';
import { ADDRESS, CHECKED_LATER, FLAG } from '../client/option-types.js';
import { checkOptions } from '../client/options.js';
import { fields } from '../client/protobuf.js';
import { WATCHED_BYTES } from '../generated/constants.js';
import { instantiate } from '../generated/kvorum_sidecar.js';
import { DIRECTORY, MEMBER_OPTIONS, WASM } from './open-options.js';
import { NAME, opener } from './open.js';
import { MEMBER } from './replace.js';
import { restoreDirectory } from './restore-directory.js';
import { limitsOf } from './retention.js';
import { snapshot } from './snapshot.js';

/** @import { Client } from '../client/client.js' */
/** @import { Transport } from '../client/transport.js' */
/**
 * @import {
 *   CallOptions, ExportOptions, OpenStoreOptions, RestoreStoreOptions
 * } from '../index.js'
 */
/** @import { Steps } from './replace.js' */
/** @import { Order } from './restore.js' */

/**
 * @typedef {object} Platform see also host/open.js
 * @property {ReturnType<typeof import('./compiled.js').compiledOnce>} module
 * @property {Platform['module']} sidecarModule
 * @property {(dir: string) => Promise<string[]>} names
 * @property {(dir: string, name: string) => Promise<unknown>} mark
 * @property {(dir: string, name: string) => Promise<unknown>} remove
 * @property {(dir: string, work: () => Promise<void>) => Promise<void>} [whileSettingUp] runs
 *   `work` while no other tab can open the directory
 * @property {Platform['whileSettingUp']} [guardAgainstPageCache] keeps `work` from changing files after a stay
 *   in the back-forward cache
 * @property {Steps} replacing
 * @property {(backup: any, dir: string) => Promise<Blob>} [download]
 * @property {(order: Order, backup: any, thread?: string | URL) => Promise<{ hasAuth: boolean } | undefined>} restore
 *   a browser tells nothing, because its stores serve nobody but their own origin
 */

const RETENTION = { history: CHECKED_LATER, compactWhenFull: FLAG };
const OPTIONS = { ...MEMBER_OPTIONS, ...RETENTION, sidecarWasm: WASM };
const RESTORE_OPTIONS = {
  ...RETENTION,
  dir: DIRECTORY,
  backup: CHECKED_LATER,
  replace: FLAG,
  keepAuth: FLAG,
  wasm: WASM,
  sidecarWasm: WASM,
  thread: ADDRESS,
};
const STORE = { sleeps: true, smallFiles: true };
/** The field `SnapshotResponse.blob`. */
const BLOB = 3;
/**
 * The number of keys in a page of an export. It bounds the memory, since the size of a page in
 * bytes is unknown before it is read.
 */
const EXPORT_PAGE_KEYS = 32;

/**
 * Creates the function `openStore` for a platform.
 *
 * @param {Platform} platform
 */
export const storeOpener = (platform) =>
  taking(
    'openStore',
    1,
    /** @param {OpenStoreOptions} asked */
    async function openStore(asked) {
      const options = checkOptions('openStore', asked, OPTIONS);
      const { history, compactWhenFull, sidecarWasm, ...others } = options;
      checkDir('openStore', options.dir);
      // Refuse a wrong value before the directory is touched.
      limitsOf(history);
      const retention = { history, compactWhenFull };
      const limits = { ...STORE, watchedBytes: WATCHED_BYTES };
      const loadSidecar = async () => instantiate(await platform.sidecarModule(sidecarWasm));
      /**
       * @param {Client} etcd
       * @param {Transport} transport
       */
      const methods = (etcd, transport) =>
        limitArguments(
          {
            /** @param {CallOptions} [given] */
            async backup(given) {
              const signal = signalOfFile('backup', given);
              const pieces = blobsOf(
                snapshot(loadSidecar, (path, part) => transport.call(path, part), 'protobuf'),
              );
              const first = await abortable(pieces.next(), signal).catch((error) => {
                pieces.return().catch(() => {});
                throw error;
              });
              return streamOf(prepend(first, pieces), pieces, signal);
            },
            /** @param {ExportOptions} [given] */
            async export(given) {
              const { Checksum } = await abortable(loadSidecar(), signalOfFile('export', given));
              return exportOf(etcd, NAME, new Checksum(), given, EXPORT_PAGE_KEYS);
            },
          },
          { backup: 1, export: 1 },
        );
      return opener({ ...platform, limits, retention, methods })({ ...others, members: 1 });
    },
  );

/**
 * Creates the function `restoreStore` for a platform.
 *
 * @param {Platform} platform
 */
export const storeRestorer = (platform) =>
  taking(
    'restoreStore',
    1,
    /** @param {RestoreStoreOptions} asked */
    async function restoreStore(asked) {
      const options = checkOptions('restoreStore', asked, RESTORE_OPTIONS);
      const { dir, backup, history, compactWhenFull } = options;
      checkDir('restoreStore', dir);
      checkBackup(backup);
      limitsOf(history);
      const retention = { history, compactWhenFull };
      const member = { ...STORE, cluster: NAME, member: MEMBER, members: [MEMBER] };
      const { guardAgainstPageCache = (_, work) => work() } = platform;
      const restore = () => restoreDirectory({ ...platform, retention }, member, options);
      await guardAgainstPageCache(dir, restore).catch((error) => {
        // Cancel the stream: the store that produces a backup cannot compact its history until the
        // backup has been read or canceled.
        if (backup instanceof ReadableStream) backup.cancel().catch(() => {});
        if (error instanceof EtcdError) throw error;
        // The caller's stream may fail with the text of an error that has come over a connection.
        const kind = kindOfFileError(error) ?? kindOfText(error?.message ?? error);
        throw new EtcdError(
          Code.FailedPrecondition,
          `kvorum: the backup was not restored into ${dir}: ${error?.message ?? error}`,
          { cause: error, kind },
        );
      });
    },
  );

/** @param {string} method @param {unknown} dir */
function checkDir(method, dir) {
  if (typeof dir !== 'string' || dir === '')
    throw new TypeError(`${method} needs a directory, as in ${method}({ dir: 'data' })`);
}

/** @param {AsyncIterable<Uint8Array>} answers of etcd's call `Snapshot` */
async function* blobsOf(answers) {
  for await (const answer of answers)
    for (const { number, value } of fields(answer)) if (number === BLOB) yield value;
}
