// etcd's call `Snapshot`: a backup file in pieces. The sidecar's module makes them from parts of the
// member's history, and a part is read only when the pieces of the previous one are taken.

import { Code } from '../client/error.js';

const HISTORY_PART = '/kvorumpb.History/HistoryPart';
/** The answers between two pauses: 256 KiB of the file. */
const STEP_ANSWERS = 8;

/** @typedef {typeof import('../generated/kvorum_sidecar.js').instantiate} Instantiate */

/**
 * Yields the answers of the call.
 *
 * @template {'protobuf' | 'json'} Format
 * @param {() => ReturnType<Instantiate>} loadSidecar
 * @param {(method: string, request: Uint8Array, isAbandoned?: boolean) => Promise<Uint8Array>} call
 *   throws errors with a `code`
 * @param {Format} format
 * @param {() => Promise<void>} [pause] lets other calls run between steps, if `call` does not
 */
export async function* snapshot(loadSidecar, call, format, pause) {
  const backup = new (await loadSidecar()).Snapshot();
  try {
    for (let request = backup.request(); request; request = backup.request()) {
      try {
        const part = await call(HISTORY_PART, request);
        if (pause) await pause();
        backup.take(part);
      } catch (error) {
        if (/** @type {{ code?: number }} */ (error).code !== Code.Unavailable || !backup.restart())
          throw error;
      }
      for (let count = 0; ; count += 1) {
        if (pause && count % STEP_ANSWERS === 0) await pause();
        const answer = backup[format]();
        if (!answer) break;
        yield /** @type {Format extends 'json' ? string : Uint8Array} */ (answer);
      }
    }
  } finally {
    // If this fails, the member forgets the backup by itself, only later.
    const request = backup.abandon();
    if (request) await call(HISTORY_PART, request, true).catch(() => {});
  }
}
