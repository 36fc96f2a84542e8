// The package in a browser: in a page, or in a Worker.

import { opener } from '../host/open.js';
import { storeOpener, storeRestorer } from '../host/open-store.js';
import { deleteDirectory, download, isMarker, mark, persistStorage, removeIn, restore, share, whileSettingUp } from './directory.js';
import { directoryOf, namesIn, openFiles } from './files.js';
import { guardAgainstPageCache } from './locks.js';
import { sidecarModule, wasmModule } from './parts.js';
import { replacing } from './replacing.js';
import { Thread } from './threads.js';

export * from '../common.js';
export { deleteDirectory, persistStorage } from './directory.js';

const platform = {
  module: wasmModule,

  sidecarModule,

  download,

  restore,

  replacing,

  whileSettingUp,

  guardAgainstPageCache,

  thread: (script) => new Thread(script),

  names: async (dir) => (await namesIn(await directoryOf(dir))).filter((name) => !isMarker(name)),

  mark,

  remove: removeIn,

  deleteDirectory,

  openFiles(dir, member) {
    // Only a Worker gets synchronous access to files.
    if (globalThis.document) throw new Error('a page has files only on threads of their own');
    return openFiles(dir, member);
  },

  share,

  persistStorage,

  async listen() {
    throw new Error('a browser has no port for others');
  },

  // A page lives for as long as it is open.
  hold: () => () => {},
};

export const open = opener(platform);
export const openStore = storeOpener(platform);
export const restoreStore = storeRestorer(platform);
