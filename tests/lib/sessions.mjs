// Starts stores with sessions-worker.js.

import { readFile } from 'node:fs/promises';

import { Stores } from './stores.mjs';

const source = (name) => readFile(new URL(`../stores/${name}`, import.meta.url), 'utf8');

export async function startForSessions(stage, options) {
  const files = {
    'ahead.js': await source('ahead.js'),
    'store-worker.js': await source('store-worker.js'),
  };
  return Stores.start(stage, { main: await source('sessions-worker.js'), files, ...options });
}
