// The Web Locks under which a directory is set up, replaced or deleted.
//
// WebKit releases the locks of a page in the back-forward cache, and resumes its work when it returns.
// Another page may have stored new data by then, so that work must change no more files.
// https://github.com/WebKit/WebKit/pull/47797

/// <reference lib="dom" />

import { Code, EtcdError } from '../client/error.js';
import { anySignal } from '../client/signals.js';
import { acquire, frozenError } from './sharing/protocol.js';
import { SILENT_TICKS } from './sharing/shared-directory.js';

export const TICK_MS = 1000;
export const TIMEOUT_MS = SILENT_TICKS * TICK_MS;

/**
 * A signal for each change of a directory, which aborts when the page enters the cache.
 *
 * @type {Set<AbortSignal>}
 */
const running = new Set();

/** Throws if some work of this page may have lost its lock. Call it just before a file is changed. */
export function checkLocks() {
  for (const signal of running) signal.throwIfAborted();
}

/**
 * Does work that must not go on after a stay in the cache.
 *
 * @template T
 * @param {string} dir
 * @param {(left: AbortSignal) => Promise<T>} work
 */
export async function guardAgainstPageCache(dir, work) {
  const [left, over] = [new AbortController(), new AbortController()];
  // Work that begins in `pagehide` gets only `pageshow`. So does work that begins when the page is
  // visible again, which may go on.
  let wasHidden = globalThis.document?.hidden;
  const leave = (/** @type {Event} */ event) => {
    if (event.type === 'visibilitychange') wasHidden = true;
    if (event.type === 'pageshow' && !wasHidden) return;
    const text = `kvorum: the page was left during a change of the directory ${dir}, which may have been completed since`;
    if (/** @type {PageTransitionEvent} */ (event).persisted)
      left.abort(new EtcdError(Code.Unavailable, text));
  };
  for (const type of ['pagehide', 'visibilitychange', 'pageshow'])
    globalThis.addEventListener(type, leave, { signal: over.signal, capture: true });
  running.add(left.signal);
  try {
    return await work(left.signal);
  } finally {
    running.delete(left.signal);
    over.abort();
  }
}

/**
 * Waits for a long step, or fails as soon as the page enters the cache.
 *
 * @template T
 * @param {string} dir
 * @param {() => Promise<T>} step
 * @returns {Promise<T>}
 */
export const failOnPageCache = (dir, step) =>
  guardAgainstPageCache(
    dir,
    (left) =>
      new Promise((resolve, reject) => {
        checkLocks();
        left.onabort = () => reject(left.reason);
        step().then(resolve, reject);
      }),
  );

/** @template T @param {string} dir @param {string} lock @param {() => Promise<T>} work */
export const whileLocked = (dir, lock, work) =>
  guardAgainstPageCache(dir, async (left) => {
    const signal = anySignal([AbortSignal.timeout(TIMEOUT_MS), left]);
    const release = await acquire(navigator.locks, lock, { signal });
    if (!release) throw left.reason ?? frozenError(dir, true);
    return work().finally(release);
  });
