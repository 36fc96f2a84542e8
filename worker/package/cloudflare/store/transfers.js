// Transfers: backups, restores and uploads. Each reserves memory in the isolate, and keeps alarms
// firing, which reset its CPU time limit.

import { Code } from '../../client/error.js';
import { errorLine } from '../../http/json.js';

/** @import { Resident } from './memory.js' */
/** @import { Parts, Running } from './running.js' */

/** @typedef {Parameters<Resident['beginTransfer']>[0]} Kind */

/** A backup or an upload that ends within this time needs no alarm. */
const QUIET_MS = 1000;
/** A backup that is not read for this long ends, because its reader may be gone. */
const UNREAD_MS = 30_000;
/** The last line of such a backup. */
const UNREAD = new TextEncoder().encode(
  errorLine({
    code: Code.DeadlineExceeded,
    message: `kvorum: the backup has ended, because it was not read for ${UNREAD_MS / 1000} s; make a new one`,
  }),
);

/**
 * Waits for memory, and begins a transfer. Returns a function that ends it.
 *
 * @param {Parts} parts
 * @param {Kind} kind
 * @param {() => void} pulse is called at each alarm
 */
async function begin({ ctx, resident, upkeep }, kind, pulse) {
  await upkeep.load();
  const dataBytes = kind === 'restore' ? Infinity : ctx.storage.sql.databaseSize;
  const leases = kind === 'restore' ? 0 : (upkeep.member?.host.leaseCount ?? 0);
  const release = await resident.beginTransfer(kind, dataBytes, leases);
  // A restore sets its alarm at once, because that alarm also removes its files if the object is
  // killed.
  const end = upkeep.beginTransfer(pulse, kind === 'restore' ? 0 : QUIET_MS);
  return () => {
    release();
    end();
  };
}

/**
 * @template T
 * @param {Parts} parts
 * @param {Kind} kind
 * @param {() => Promise<T>} work
 */
export async function transfer(parts, kind, work) {
  const end = await begin(parts, kind, () => {});
  try {
    return await work();
  } finally {
    end();
  }
}

/**
 * Responds with a backup. It counts as a transfer until it has been read, is canceled, or times out
 * unread.
 *
 * @param {Parts} parts
 * @param {() => Promise<Running>} start starts the member; called only once there is memory,
 *   because the member may be evicted during that wait
 * @param {Request} request
 */
export async function backUp(parts, start, request) {
  /**
   * The reader of the member's response. Cleared when the backup times out unread.
   *
   * @type {ReadableStreamDefaultReader<Uint8Array> | undefined}
   */
  let reader;
  let readAt = Infinity;
  const end = await begin(parts, 'backup', () => {
    if (Date.now() - readAt <= UNREAD_MS) return;
    reader?.cancel().catch(() => {});
    reader = undefined;
    end();
  });
  /** @template T @param {() => Promise<T>} read */
  const step = async (read) => {
    readAt = Infinity;
    parts.resident.touch();
    try {
      return await read();
    } catch (error) {
      end();
      throw error;
    } finally {
      readAt = Date.now();
    }
  };
  const running = await step(start);
  const response = await step(() => running.unlessStopped(running.services.fetch(request)));
  if (!response.ok) {
    end();
    return response;
  }
  reader = /** @type {ReadableStream<Uint8Array>} */ (response.body).getReader();
  const lines = new ReadableStream({
    async pull(stream) {
      const { done, value } = await step(async () =>
        reader ? running.unlessStopped(reader.read()) : { done: true, value: UNREAD },
      );
      if (value) stream.enqueue(value);
      if (!done) return;
      end();
      stream.close();
    },
    cancel(reason) {
      end();
      return reader?.cancel(reason);
    },
  });
  return new Response(lines, { headers: response.headers });
}
