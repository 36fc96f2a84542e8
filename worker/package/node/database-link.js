// `kvorum server` keeps `member/snap/db` in its directory as a hard link to its database. A member
// in Node does not, so the link would become an old copy, and would keep its space.

import {
  closeSync,
  existsSync,
  openSync,
  readSync,
  readdirSync,
  renameSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';

/** The text that the server writes before its first flush. etcd refuses to start on it. */
const PLACEHOLDER =
  'This member of Kvorum has not written its database yet. Its data is in the files log-*.\n';
/** The bytes at the start of a database that change whenever it is opened. */
const HEADER_BYTES = 16 * 1024;

/**
 * Replaces that link, or a copy that was made with the directory, by a placeholder. The next start
 * of a server makes the link again.
 *
 * @param {string} dir
 */
export function replaceDatabaseLink(dir) {
  const link = join(dir, 'member/snap/db');
  if (!existsSync(join(dir, 'member/snap/owner')) || !existsSync(link)) return;
  const linked = header(link);
  const stores = readdirSync(dir).filter((name) => name.startsWith('store-'));
  if (!stores.some((name) => header(join(dir, name)).equals(linked))) return;
  // A crash of the server may have left another link under this name.
  rmSync(`${link}.new`, { force: true });
  writeFileSync(`${link}.new`, PLACEHOLDER, { mode: 0o600, flush: true });
  renameSync(`${link}.new`, link);
}

/** @param {string} path */
function header(path) {
  const [file, bytes] = [openSync(path, 'r'), Buffer.alloc(HEADER_BYTES)];
  try {
    return bytes.subarray(0, readSync(file, bytes));
  } finally {
    closeSync(file);
  }
}
