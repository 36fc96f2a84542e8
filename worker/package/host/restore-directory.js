// Restores a backup into the directory of a store. Browsers cannot rename a folder, so empty marker
// files keep a half-restored directory from opening as a store:
//
//   1. Create the marker `restoring-UUID`.
//   2. Load the modules, and in a browser the backup. Other tabs may use the directory meanwhile.
//   3. Check that the marker is still there: another restore or a deletion may have come first.
//   4. Write the member's database, and then begin its log (restore.js).
//   5. Create the marker `members-1`, which makes the directory a store.
//   6. Remove all markers `restoring-UUID`, also those of earlier attempts.
//
// A crash, or an error, leaves one of these states:
//
// - Before step 1, the directory is unchanged.
// - From step 1 until the log is begun, it has a marker `restoring-`, and perhaps part of a
//   database. An open is refused (unused-directory.js). A further restore writes everything anew.
// - Between the log and step 5, the data is whole, but an open is still refused. A further restore
//   finds the log, and keeps that data. It does steps 5 and 6, and then throws, because its own
//   backup was not used.
// - After step 5, the directory is a store, and opens. Markers that remain have no effect.
//
// With the option `replace`, a directory that has `members-1` goes to replace.js instead, which has
// markers of its own.

import { Code, EtcdError } from '../client/error.js';
import { whenClosed } from './closing-clients.js';
import { refuseIfProtected } from './protected-store.js';
import { MEMBER, ONE_MEMBER, recoverReplacement, replace } from './replace.js';
import { notNew } from './restore.js';
import { recordRetention } from './retention.js';
import { RESTORING, isMark } from './unused-directory.js';

/** @import { RestoreStoreOptions } from '../index.js' */
/** @import { Opener } from './retention.js' */

/**
 * @param {Opener} platform
 * @param {object} member the options of the store's member
 * @param {RestoreStoreOptions} options
 */
export async function restoreDirectory(
  platform,
  member,
  { dir, backup, replace: mayReplace, keepAuth = true, wasm, sidecarWasm, thread },
) {
  const mark = `${RESTORING}-${crypto.randomUUID()}`;
  const { whileSettingUp = (_, work) => work() } = platform;
  let replaces = false;
  await whenClosed(dir);
  await whileSettingUp(dir, async () => {
    const names = (await recoverReplacement(platform, dir)).filter((name) => name !== 'lost+found');
    replaces = Boolean(mayReplace) && names.includes(ONE_MEMBER);
    if (replaces) return;
    const isUnfinished = names.some(isMark) && !names.includes(ONE_MEMBER);
    if (names.length > 0 && !isUnfinished) throw mayReplace ? noStore(dir) : notNew(dir);
    await platform.mark(dir, mark);
  });
  const order = {
    dir: `${dir}/${MEMBER}`,
    options: member,
    module: await platform.module(wasm),
    sidecar: await platform.sidecarModule(sidecarWasm),
  };
  const file = (await platform.download?.(backup, dir)) ?? backup;
  if (replaces) {
    await replace(platform, dir, async (staged) => {
      const restored = await platform.restore({ ...order, dir: staged }, file, thread);
      if (keepAuth && restored?.hasAuth === false) await refuseIfProtected(platform, dir, order);
    });
    return recordRetention(platform, dir);
  }
  await whileSettingUp(dir, async () => {
    const marks = (await platform.names(dir)).filter(isMark);
    if (!marks.includes(mark)) throw new Error('the directory was restored or deleted meanwhile');
    const outcome = await platform.restore(order, file, thread).catch((error) => {
      if (error?.code !== Code.AlreadyExists) throw error;
      return new EtcdError(
        error.code,
        `kvorum: an earlier restore into ${dir} is complete: open it`,
      );
    });
    await platform.mark(dir, ONE_MEMBER);
    for (const name of marks) await platform.remove(dir, name);
    if (outcome instanceof EtcdError) throw outcome;
  });
  return recordRetention(platform, dir);
}

/** @param {string} dir */
const noStore = (dir) =>
  new EtcdError(
    Code.AlreadyExists,
    `kvorum: ${dir} holds something other than a store, which is not replaced: restore into a new directory`,
    { kind: 'DirectoryNotEmpty' },
  );
