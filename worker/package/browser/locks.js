// The Web Locks under which a directory is set up, replaced or deleted.
//
// WebKit releases the locks of a page in the back-forward cache, and resumes its work when it returns.
// Another page may have stored new data by then, so that work must remove nothing more.
// https://github.com/WebKit/WebKit/pull/47797

/// <reference lib="dom" />

import { Code, EtcdError } from '../client/error.js';
import { anySignal } from '../client/signals.js';
import { acquire, frozenError } from './sharing/protocol.js';
import { SILENT_TICKS } from './sharing/shared-directory.js';

export const TICK_MS = 1000;
export const TIMEOUT_MS = SILENT_TICKS * TICK_MS;

/**
 * A signal for each work under a lock, which aborts when the page enters the cache.
 *
 * @type {Set<AbortSignal>}
 */
const running = new Set();

/** Throws if some work of this page may have lost its lock. */
export function checkLocks() {
  for (const signal of running) signal.throwIfAborted();
}

/** @template T @param {string} dir @param {string} lock @param {() => Promise<T>} work */
export async function whileLocked(dir, lock, work) {
  const left = new AbortController();
  const leave = (/** @type {PageTransitionEvent} */ { persisted }) => {
    const text = `kvorum: the page was left during a change of the directory ${dir}, which may have been completed since`;
    if (persisted) left.abort(new EtcdError(Code.Unavailable, text));
  };
  globalThis.addEventListener('pagehide', leave);
  running.add(left.signal);
  try {
    const signal = anySignal([AbortSignal.timeout(TIMEOUT_MS), left.signal]);
    const release = await acquire(navigator.locks, lock, { signal });
    if (!release) throw left.signal.reason ?? frozenError(dir, true);
    return await work().finally(release);
  } finally {
    running.delete(left.signal);
    globalThis.removeEventListener('pagehide', leave);
  }
}
