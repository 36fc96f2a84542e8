// Sends a backup to a client of `open({ listen })`, as fast as the client reads.

/// <reference types="node" />

import { once } from 'node:events';

import { snapshot } from '../host/snapshot.js';
import { loadSidecar } from './parts.js';

/** @import { Writable } from 'node:stream' */
/** @import { Cluster } from '../host/cluster.js' */

/**
 * Calls `write` with each answer of `Snapshot`, and waits while `output` is full.
 *
 * @param {Pick<Cluster, 'call'>} cluster
 * @param {{ format: 'protobuf' | 'json', output: Writable, signal: AbortSignal, token?: string }} client
 * @param {(answer: string | Uint8Array) => void} write
 */
export async function sendSnapshot(cluster, { format, output, signal, token }, write) {
  const answers = snapshot(
    loadSidecar,
    (method, request, isAbandoned) =>
      cluster.call(method, request, isAbandoned ? undefined : signal, token),
    format,
  );
  for await (const answer of answers) {
    signal.throwIfAborted();
    write(answer);
    if (output.writableNeedDrain) await once(output, 'drain', { signal });
  }
}
