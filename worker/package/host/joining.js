// Waits for members to serve. One that joins may take any time, as long as data arrives.

import { FUNCTION, SIGNAL } from '../client/option-types.js';
import { checkOptions } from '../client/options.js';
import { REAL_TIME } from '../client/time.js';

/** @import { JoinOptions, JoinProgress, OpenOptions } from '../index.js' */

/**
 * @typedef {{ type: 'progress', download?: JoinProgress }} ProgressMessage
 * @typedef {{ last: bigint, download?: { received: bigint, total: bigint } }} Report
 */

/** Members that neither serve nor make progress for this long will not. */
const STALL_MS = 60_000;

/**
 * Returns a listener for a member's reports, which emits a message whenever the member has received
 * data.
 *
 * @param {(message: ProgressMessage) => void} emit
 */
export function progressTeller(emit) {
  let known = '';
  return (/** @type {Report} */ { last, download }) => {
    const state = `${last} ${download?.received}`;
    if (state === known) return;
    known = state;
    const [receivedBytes, totalBytes] = [Number(download?.received), Number(download?.total)];
    emit({ type: 'progress', download: download && { receivedBytes, totalBytes } });
  };
}

/**
 * @param {OpenOptions} options
 * @returns {JoinOptions} the option `joining`, if the member joins
 */
export function joinOptions({ join, joining }) {
  if (!join || !joining) return {};
  const options = checkOptions('joining', joining, { signal: SIGNAL, onProgress: FUNCTION });
  options.signal?.throwIfAborted();
  return options;
}

/**
 * Repeats an attempt until it succeeds. It ends the members if the caller cancels.
 *
 * @param {{ onprogress?: (message: ProgressMessage) => void, close(): Promise<void> }} cluster
 * @param {JoinOptions} options
 * @param {(signal: AbortSignal, hasStalled: () => boolean) => Promise<boolean>} attempt
 */
export async function untilServed(cluster, { signal, onProgress }, attempt, now = REAL_TIME.now) {
  const cancelled = new AbortController();
  const cancel = () => cancelled.abort(signal?.reason);
  let [progressAt, hasData] = [now(), false];
  cluster.onprogress = ({ download }) => {
    progressAt = now();
    hasData ||= Boolean(download);
    try {
      if (download) onProgress?.(download);
    } catch (error) {
      cancelled.abort(error);
    }
  };
  if (signal?.aborted) cancel();
  signal?.addEventListener('abort', cancel);
  try {
    do cancelled.signal.throwIfAborted();
    while (!(await attempt(cancelled.signal, () => now() - progressAt > STALL_MS)));
  } catch (error) {
    if (cancelled.signal.aborted) await cluster.close();
    else if (hasData && now() - progressAt > STALL_MS && error instanceof Error)
      error.message += `; no data has arrived for ${STALL_MS / 1000} s, so check the connection`;
    throw error;
  } finally {
    cluster.onprogress = undefined;
    signal?.removeEventListener('abort', cancel);
  }
}
