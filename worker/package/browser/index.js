// The package in a browser: in a page, or in a Worker.

import { batched, ports } from '../host/batch.js';
import { opener } from '../host/open.js';
import { directoryOf, openFiles } from './files.js';
import { startThread, wasmModule } from './parts.js';
import { Tabs } from './tabs.js';

export * from '../common.js';

const platform = {
  module: wasmModule,

  thread(script) {
    const worker = startThread(script, (reason) => one.onmessage?.({ type: 'failed', reason }));
    const one = {
      onmessage: null,
      post: batched((messages) => worker.postMessage(messages, ports(messages))),
      end: () => worker.terminate(),
    };
    worker.onmessage = ({ data }) => data.forEach((message) => one.onmessage?.(message));
    return one;
  },

  async names(dir) {
    const names = [];
    for await (const name of (await directoryOf(dir)).keys()) names.push(name);
    return names;
  },

  async mark(dir, name) {
    await (await directoryOf(dir)).getFileHandle(name, { create: true });
  },

  openFiles(dir) {
    // Only a Worker gets synchronous access to files.
    if (globalThis.document) throw new Error('a page has files only on threads of their own');
    return openFiles(dir);
  },

  share: Tabs.open,

  listen() {
    throw new Error('a browser has no port for others');
  },

  // A page lives for as long as it is open.
  hold: () => () => {},
};

export const open = opener(platform);
