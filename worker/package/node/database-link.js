// `kvorum server` keeps `member/snap/db` in its directory as a hard link to its database. A member
// in Node does not, so the link would become an old copy, and would keep its space.

import { existsSync, readdirSync, statSync, unlinkSync } from 'node:fs';
import { join } from 'node:path';

/**
 * Removes that link, if the directory has it. The next start of a server makes it again.
 *
 * @param {string} dir
 */
export function removeDatabaseLink(dir) {
  const link = join(dir, 'member/snap/db');
  if (!existsSync(join(dir, 'member/snap/owner')) || !existsSync(link)) return;
  const inode = (/** @type {string} */ path) => statSync(path, { bigint: true }).ino;
  const stores = readdirSync(dir).filter((name) => name.startsWith('store-'));
  if (stores.some((name) => inode(join(dir, name)) === inode(link))) unlinkSync(link);
}
