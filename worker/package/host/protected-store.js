// Keeps a backup without authentication from replacing a store that has it.

import { Code, EtcdError } from '../client/error.js';
import { opener } from './open.js';

/** @import { Order } from './restore.js' */
/** @import { Opener } from './retention.js' */

/**
 * Throws if the store in `dir` has authentication enabled. A store that cannot be opened passes,
 * because a restore is how it is repaired.
 *
 * @param {Opener} platform
 * @param {string} dir
 * @param {Order} order
 */
export async function refuseIfProtected(platform, dir, { options, module }) {
  // Without options of retention, an open neither compacts nor records anything.
  const open = opener({ ...platform, module: () => module, limits: options, retention: {} });
  let isProtected;
  try {
    const etcd = await open({ dir, threads: false });
    isProtected = (await etcd.call('auth/status', {}).finally(() => etcd.close())).enabled;
  } catch (/** @type {any} */ error) {
    console.warn(
      `kvorum: the backup has authentication off, and whether ${dir} had it on is unknown: ${error.message}`,
    );
  }
  if (!isProtected) return;
  throw new EtcdError(
    Code.FailedPrecondition,
    `kvorum: ${dir} has authentication on and the backup has it off, so nothing was restored: pass keepAuth: false, and then add users again`,
  );
}
