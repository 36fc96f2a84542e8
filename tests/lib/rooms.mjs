// Stores with socket-worker.js, and clients that reach them as pages do, each through its own network.

import { readFile } from 'node:fs/promises';
import { isDeepStrictEqual } from 'node:util';

import { Network } from './network.mjs';
import { actAsPage, connectTo } from './store_clients.mjs';
import { Stores } from './stores.mjs';
import { until } from './until.mjs';

const source = async (name) =>
  (await readFile(new URL(`../stores/${name}`, import.meta.url), 'utf8')).replaceAll(
    '../../worker/package/',
    './node_modules/kvorum/',
  );

export async function startRooms(stage) {
  const main = await source('socket-worker.js');
  const files = {
    'store-worker.js': await source('store-worker.js'),
    'crowd.js': await source('crowd.js'),
    'ahead.js': await source('ahead.js'),
  };
  const stores = await Stores.start(stage, { main, files });
  const page = async (name, { route = 'one', scope, delay = () => 5, ...options } = {}) => {
    const network = await Network.start(stage, stores.url, delay);
    const token = await stores.token(name, 'write', scope);
    const etcd = connectTo(stage, stores.kvorum, `${network.url}/${route}`, {
      token,
      socket: true,
      ...options,
    });
    return { etcd, network };
  };
  return { stores, page, sockets: actAsPage(stage) };
}

/** Follows live keys. `seen` has the values of each list, a pending one with `?`. */
export function view(etcd, key, options) {
  const seen = [];
  const result = {
    seen,
    live: etcd.live(key, { onStatus: (status) => (result.status = status), ...options }),
    shows: (text) => until(`${key} to show ${text}`, () => seen.at(-1) === text),
    is: (status) => until(JSON.stringify(status), () => isDeepStrictEqual(result.status, status)),
  };
  result.stop = result.live.subscribe(
    (kvs) => seen.push(kvs.map(({ value, pending }) => value + (pending ? '?' : '')).join()),
    (error) => (result.error = error),
    () => seen.push('dropped'),
  );
  return result;
}
