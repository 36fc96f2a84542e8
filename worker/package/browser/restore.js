// `restoreStore` in a Worker of its own, which alone can read a Blob and write files synchronously.

import { restoreInto } from '../host/restore.js';
import { openFiles } from './files.js';

/** @import { Order } from '../host/restore.js' */

/**
 * Returns the answer to a message `restore`.
 *
 * @param {Order & { blob: Blob }} order
 */
export async function restoreHere({ blob, ...order }) {
  const reader = new /** @type {any} */ (globalThis).FileReaderSync();
  try {
    await restoreInto(await openFiles(order.dir, { restores: true }), order, async () => ({
      size: blob.size,
      read: (at, count) => new Uint8Array(reader.readAsArrayBuffer(blob.slice(at, at + count))),
    }));
    return { type: 'restored' };
  } catch (/** @type {any} */ error) {
    const code = error instanceof DOMException ? undefined : error.code;
    return { type: 'failed', code, reason: String(error.message ?? error), kind: error.kind };
  }
}
