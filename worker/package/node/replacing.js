// The steps of host/replace.js in Node. A member's folder stays, because it has the member's lock.

/// <reference types="node" />

import { readdir, rename, rm } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import { isKind } from '../client/error-kinds.js';
import { MEMBER } from '../host/replace.js';
import { createDirectory, syncDirectory } from './durable.js';
import { isLockFile, own } from './owner.js';

/** @import { Steps } from '../host/replace.js' */

/**
 * In the member's folder. A lock in the staging folder would be deleted with it, and so have two
 * owners.
 */
const STAGING_LOCK = 'lock.replacement';

/** @type {Steps} */
export const replacing = {
  async tryLock(staging) {
    let release;
    try {
      release = await lock(join(dirname(staging), MEMBER, STAGING_LOCK));
      createDirectory(staging);
      return release;
    } catch (error) {
      release?.();
      if (isKind(error, 'DirectoryInUse')) return undefined;
      throw error;
    }
  },

  refuseIfOpen: async (member) => (await lock(member))(),

  async whileAlone(_, member, work) {
    const release = await lock(member);
    await work().finally(release);
  },

  async empty(member) {
    for (const name of await dataIn(member)) await rm(join(member, name), { recursive: true });
    syncDirectory(member);
  },

  async moveFiles(from, to) {
    for (const name of await dataIn(from)) await rename(join(from, name), join(to, name));
    for (const folder of [to, from]) syncDirectory(folder);
  },

  sync: syncDirectory,
};

/** @param {string} folder */
async function lock(folder) {
  createDirectory(folder);
  return own(folder);
}

/** @param {string} folder */
async function dataIn(folder) {
  createDirectory(folder);
  return (await readdir(folder)).filter((name) => !isLockFile(name));
}
