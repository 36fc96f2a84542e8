// Directories of the origin's private file system.

import { OpfsFiles } from './opfs.js';

/** The directory with this path, which is made if it is missing. */
export async function directoryOf(path) {
  let directory = await navigator.storage.getDirectory();
  for (const name of path.split('/').filter((part) => part !== '' && part !== '.')) {
    directory = await directory.getDirectoryHandle(name, { create: true });
  }
  return directory;
}

export const openFiles = async (path) => OpfsFiles.open(await directoryOf(path));
