// The package in a Worker on Cloudflare, which has no files and no threads, and cannot compile wasm.

/// <reference path="../cloudflare/platform.d.ts" />

import module from '../generated/kvorum_worker_bg.wasm';
import { opener } from '../host/open.js';
import { useTimers } from '../client/time.js';

/** @import { OpenOptions } from '../index.js' */

export * from '../common.js';

const MIB = 1024 * 1024;

/** The options that need files, threads, a port or a process that lasts. */
const REFUSED = /** @type {const} */ (['dir', 'threads', 'listen', 'join', 'follow', 'archive']);

const openHere = opener({
  module: () => module,
  // The data is in the 128 MB of the isolate, once in the log and once in the store.
  limits: { quotaBytes: 8 * MIB, lowMemory: true },
  hold: () => () => {},
});

/** @param {OpenOptions} [options] */
export async function open(options = {}) {
  const refused = REFUSED.find((name) =>
    name === 'dir' ? options.dir !== undefined : options[name],
  );
  if (refused) {
    throw new TypeError(
      `open has no option ${refused} in a Worker, where its members are in memory; ` +
        'for data that lasts, use a store of kvorum/cloudflare',
    );
  }
  // A shared `MessageChannel` would belong to the first request, so events are timers here.
  useTimers({
    now: () => performance.now(),
    setTimeout: (then, ms) => setTimeout(then, ms),
    clearTimeout: (timer) => clearTimeout(timer),
    setImmediate: (then) => setTimeout(then, 0),
  });
  return openHere({ ...options, threads: false });
}
