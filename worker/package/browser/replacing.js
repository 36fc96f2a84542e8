// The steps of host/replace.js in a browser.

/// <reference lib="dom" />

import { removeIn, withoutClients } from './directory.js';
import { directoryOf, namesIn } from './files.js';
import { checkLocks } from './locks.js';
import { patiently } from './opfs.js';
import { acquire, nameOf } from './sharing/protocol.js';

/** @import { Steps } from '../host/replace.js' */

/** @type {Steps} */
export const replacing = {
  tryLock: (staging) => acquire(navigator.locks, nameOf(staging), { ifAvailable: true }),

  async whileAlone(dir, _, work) {
    const { move } = /** @type {any} */ (FileSystemFileHandle.prototype);
    if (!move) throw new Error('this browser cannot move files: use a newer one');
    await withoutClients(dir, work);
  },

  async empty(member) {
    for (const name of await namesIn(await directoryOf(member))) await removeIn(member, name);
  },

  async moveFiles(from, to) {
    const [source, target] = [await directoryOf(from), await directoryOf(to)];
    for (const name of await namesIn(source)) {
      /** @type {any} */
      const file = await source.getFileHandle(name);
      await patiently(() => {
        checkLocks();
        return file.move(target, name);
      });
    }
  },
};
