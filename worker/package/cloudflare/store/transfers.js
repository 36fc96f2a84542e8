// Backups, restores and uploads. Each needs memory of the isolate, and alarms that renew its CPU time.

import { Code } from '../../client/error.js';
import { errorLine } from '../../http/json.js';

/** @typedef {import('./running.js').Parts} Parts */
/** @typedef {import('./running.js').Running} Running */
/** @typedef {Parameters<import('./memory.js').Resident['beginTransfer']>[0]} Kind */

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
 * Returns the function that ends the transfer.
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
  // The alarm also removes the files of a restore that is killed.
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
 * Answers with a backup, which is a transfer until it is read, canceled or left unread.
 *
 * @param {Parts} parts
 * @param {() => Promise<Running>} start starts the member, which may be evicted until there is memory
 * @param {Request} request
 */
export async function backUp(parts, start, request) {
  /** @type {ReadableStreamDefaultReader<Uint8Array> | undefined} Until the backup is left unread. */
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
