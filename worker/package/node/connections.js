// The settings and limits of the connections of `open({ listen })`. Node's defaults close connections
// that etcd keeps, and buffer without a limit for a client that does not read.

/// <reference types="node" />

import { readFileSync } from 'node:fs';

import { WATCH_QUEUE_BYTES } from '../generated/constants.js';

/** @import { Writable } from 'node:stream' */

/**
 * TCP's keepalive detects a client that has disappeared, and is answered for one that is paused.
 */
export const TCP = { keepAlive: true, keepAliveInitialDelay: 30_000, noDelay: true };
export const HTTP1 = {
  keepAliveTimeout: 0,
  headersTimeout: 0,
  requestTimeout: 0,
  maxHeaderSize: 1024 * 1024,
};
/** The memory of a connection is in megabytes. Node before 22.10 ignores the limits on resets. */
export const HTTP2 = {
  maxSessionMemory: 4096,
  maxSessionInvalidFrames: 2 ** 31,
  streamResetBurst: 2 ** 31,
  streamResetRate: 2 ** 31,
};

/** The descriptors that connections leave to the members and to the rest of the program. */
const RESERVED_DESCRIPTORS = 150;

/** The most connections that the limit on open files allows; no limit where it is not known. */
export function maxConnections() {
  try {
    // Deno would ask for the permission to read this file.
    if ('Deno' in globalThis) return Infinity;
    const limit = Number(
      /^Max open files +(\d+)/m.exec(readFileSync('/proc/self/limits', 'utf8'))?.[1],
    );
    return Math.max(limit - RESERVED_DESCRIPTORS, Math.floor(limit / 2)) || Infinity;
  } catch {
    return Infinity;
  }
}

/**
 * Returns a function that writes the events of a watch stream. The stream is paused at its member
 * while too many wait for the client.
 *
 * @param {Writable} output
 * @param {(isPaused: boolean) => void} pause
 */
export function eventWriter(output, pause) {
  let isPaused = false;
  output.on('drain', () => {
    if (isPaused) pause(false);
    isPaused = false;
  });
  return (/** @type {string | Uint8Array} */ event) => {
    output.write(event);
    if (output.writableLength <= WATCH_QUEUE_BYTES) return;
    isPaused = true;
    pause(true);
  };
}
