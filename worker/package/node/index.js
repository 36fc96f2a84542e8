// The package in Node.

import { readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';

import { batched, ports } from '../host/batch.js';
import { connector } from '../client/connect.js';
import { createDirectory } from './durable.js';
import { NodeFiles } from './files.mjs';
import { opener } from '../host/open.js';
import { storeOpener, storeRestorer } from '../host/open-store.js';
import { useTimers } from '../client/time.js';
import { holdBetweenCalls } from './hold.js';
import { secured } from './https.js';
import { sidecarModule, threadScript, wasmModule } from './parts.js';
import { replacing } from './replacing.js';
import { restore } from './restore.js';
import { listen } from './server.js';
import { openSidecar } from './sidecar.js';
import { NODE_TIMERS } from './timers.js';

export * from '../common.js';

useTimers(NODE_TIMERS);

const platform = {
  module: wasmModule,

  sidecarModule,

  restore,

  replacing,

  thread(script) {
    // Node 20 has it since 20.10, and asks to be told that it is wanted. A thread inherits neither
    // the flags nor the globals of this one.
    const flag = '--experimental-websocket';
    const isAsked = !globalThis.Deno && !globalThis.Bun && process.allowedNodeEnvironmentFlags.has(flag);
    const execArgv = isAsked ? [flag] : [];
    const worker = new Worker(threadScript(script), { execArgv });
    const one = {
      onmessage: null,
      post: batched((messages) => worker.postMessage(messages, ports(messages))),
      end: () => worker.terminate(),
    };
    worker.on('message', (messages) => messages.forEach((message) => one.onmessage?.(message)));
    worker.on('error', ({ message }) => one.onmessage?.({ type: 'failed', reason: message }));
    worker.unref();
    return one;
  },

  openFiles: NodeFiles.open,

  async names(dir) {
    createDirectory(dir);
    return readdir(dir);
  },

  mark: (dir, name) => writeFile(join(dir, name), ''),

  remove: (dir, name) => rm(join(dir, name), { recursive: true, force: true }),

  listen,

  openSidecar,

  hold: holdBetweenCalls,
};

export const open = opener(platform);
export const openStore = storeOpener(platform);
export const restoreStore = storeRestorer(platform);

export const connect = connector(secured);
