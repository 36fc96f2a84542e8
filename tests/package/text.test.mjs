// Text comes back exactly as it was put, by each call that reads and on each transport.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { seededRandom } from '../../worker/package/client/time.js';
import { startEtcd } from '../lib/etcd.mjs';
import { LONG, scene } from '../lib/scene.mjs';
import { actAsPage, connectTo } from '../lib/store_clients.mjs';
import { Stores } from '../lib/stores.mjs';
import { changedTexts } from '../lib/texts.js';
import { kvorum } from './installed.mjs';

const SEED = process.env.KVORUM_SEED ?? process.env.KVORUM_TEST_SEED ?? '1';
const ROUNDS = LONG ? 400 : 40;

const WORKER = `
  import { store } from 'kvorum/cloudflare';
  import { seededRandom } from './node_modules/kvorum/client/time.js';
  import { changedTexts } from 'texts.js';
  import worker, { actions } from 'store-worker.js';
  export { Store } from 'store-worker.js';
  actions.texts = (env, name, seed, rounds) => changedTexts(store(env.STORES, name), seededRandom(seed), rounds);
  export default worker;`;

function check({ changed, marked }) {
  assert.deepEqual(changed, [], `with the seed ${SEED}`);
  assert.ok(marked > 0);
}

const run = async (etcd) => check(await changedTexts(etcd, seededRandom(SEED), ROUNDS));

scene('text is unchanged by open()', async (stage) => {
  const etcd = await kvorum.open();
  stage.ends({ end: () => etcd.close() });
  await run(etcd);
  await etcd.put('file', '\uFEFF{"a":1}');
  assert.deepEqual((await etcd.get('file', { as: kvorum.json })).kvs[0].value, { a: 1 });
});

scene('text is unchanged by connect() to etcd', async (stage) =>
  run(connectTo(stage, kvorum, (await startEtcd(stage)).url)),
);

scene('text is unchanged by a store, for a Worker and for a page', async (stage) => {
  const source = (path) => readFile(new URL(path, import.meta.url), 'utf8');
  const files = {
    'texts.js': await source('../lib/texts.js'),
    'store-worker.js': await source('../stores/store-worker.js'),
  };
  const stores = await Stores.start(stage, { main: WORKER, files });
  check(await stores.act('texts', 'a', SEED, ROUNDS));
  actAsPage(stage);
  await run(await stores.connect('b'));
});
