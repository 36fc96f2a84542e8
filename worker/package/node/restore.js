// `restoreStore` in Node. A backup needs random access, so it is first copied into the directory.

/// <reference types="node" />

import { readSync } from 'node:fs';
import { open, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { restoreInto } from '../host/restore.js';
import { NodeFiles } from './files.mjs';

/** @import { FileHandle } from 'node:fs/promises' */
/** @import { Order } from '../host/restore.js' */

/** @param {Order} order @param {any} backup */
export async function restore(order, backup) {
  const path = join(order.dir, 'incoming-backup');
  /** @type {FileHandle | undefined} */
  let copy;
  return restoreInto(await NodeFiles.open(order.dir), order, async () => {
    const { fd } = (copy = await open(path, 'w+', 0o600));
    // Without a name, the copy does not outlast a crash.
    await rm(path);
    await writeFile(copy, /** @type {any} */ (new Response(backup).body));
    return {
      size: (await copy.stat()).size,
      read(at, count) {
        const bytes = new Uint8Array(count);
        return bytes.subarray(0, readSync(fd, bytes, 0, count, at));
      },
    };
  }).finally(() => copy?.close());
}
