// Answers a call that waits for a lock or an election. The runtime notices that a caller has closed
// its connection only when it writes there, so a long wait is filled with spaces, which JSON allows.

const SPACE_EVERY_MS = 1000;
const SPACE = new Uint8Array([0x20]);

/**
 * Returns the response of a short wait as it is. That of a long wait has sent its status before its
 * result is known. If it fails, its body ends with an error, so that no caller takes it for a success.
 *
 * @param {(signal: AbortSignal) => Promise<Response>} wait gives up its place when `signal` is aborted
 * @param {AbortSignal} signal
 */
export async function padded(wait, signal) {
  const gone = new AbortController();
  const answered = wait(AbortSignal.any([signal, gone.signal]));
  /** @type {Response | undefined} */
  const early = await new Promise((resolve, reject) => {
    const timer = setTimeout(resolve, SPACE_EVERY_MS);
    answered.then(resolve, reject).finally(() => clearTimeout(timer));
  });
  if (early) return early;

  const { readable, writable } = new TransformStream();
  const writer = writable.getWriter();
  const leave = () => gone.abort();
  const spaces = setInterval(() => writer.write(SPACE).catch(leave), SPACE_EVERY_MS);
  writer.write(SPACE).catch(leave);
  writer.closed.catch(leave);
  answered
    .finally(() => clearInterval(spaces))
    .then(async (response) => {
      await writer.write(new Uint8Array(await response.arrayBuffer()));
      await (response.ok ? writer.close() : writer.abort(new Error('kvorum: the wait has failed')));
    })
    .catch(leave);
  // Compression would hold the spaces back.
  return new Response(readable, {
    headers: { 'Content-Type': 'application/json', 'Content-Encoding': 'identity' },
  });
}
