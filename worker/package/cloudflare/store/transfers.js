// Backups, restores and uploads. Each needs memory of the isolate, and alarms that renew its CPU time.

/** @typedef {import('./running.js').Parts} Parts */
/** @typedef {import('./running.js').Running} Running */
/** @typedef {Parameters<import('./memory.js').Resident['beginTransfer']>[0]} Kind */

/** A backup or an upload that ends within this time needs no alarm. */
const QUIET_MS = 1000;
/** A backup that is not read for this long gives up its share, because its reader may be gone. */
const UNREAD_MS = 10_000;

/**
 * Returns the function that ends the transfer.
 *
 * @param {Parts} parts
 * @param {Kind} kind
 * @param {() => void} pulse is called at each alarm
 */
async function begin({ resident, upkeep }, kind, pulse) {
  await upkeep.load();
  const release = await resident.beginTransfer(kind);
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
 * Answers with a backup, which is a transfer for as long as it is read.
 *
 * @param {Parts} parts
 * @param {() => Promise<Running>} start starts the member, which may be evicted until there is memory
 * @param {Request} request
 */
export async function backUp(parts, start, request) {
  /** @type {Running | undefined} */
  let running;
  /** @type {(() => void) | undefined} */
  let end;
  let readAt = Infinity;
  const pause = () => {
    end?.();
    end = undefined;
  };
  /** @template T @param {(running: Running) => Promise<T>} read */
  const step = async (read) => {
    readAt = Infinity;
    try {
      end ??= await begin(parts, 'backup', () => Date.now() - readAt > UNREAD_MS && pause());
      parts.resident.touch();
      running ??= await start();
      return await running.unlessStopped(read(running));
    } catch (error) {
      pause();
      throw error;
    } finally {
      readAt = Date.now();
    }
  };
  const response = await step(({ services }) => services.fetch(request));
  if (!response.ok) {
    pause();
    return response;
  }
  const reader = /** @type {ReadableStream<Uint8Array>} */ (response.body).getReader();
  const lines = new ReadableStream({
    async pull(stream) {
      const { done, value } = await step(() => reader.read());
      if (!done) return stream.enqueue(value);
      pause();
      return stream.close();
    },
    cancel(reason) {
      pause();
      return reader.cancel(reason);
    },
  });
  return new Response(lines, { headers: response.headers });
}
