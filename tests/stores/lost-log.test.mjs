// A store whose table of files has lost its log does not start, and keeps its database.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';

const REFUSAL = /the files log-\* are missing or empty, but store-00000001 shows/;
const LOG = 'log-00000001';

const MAIN = `
  import worker, { Store as Base, actions } from 'store-worker.js';

  export class Store extends Base {
    renameFile(from, to) {
      this.ctx.storage.sql.exec('UPDATE kvorum_files SET name = ? WHERE name = ?', to, from);
    }
  }
  actions.renameFile = (env, name, from, to) => env.STORES.getByName(name).renameFile(from, to);
  export default worker;
`;

scene('a store that has lost its log is refused until it is restored', async (stage) => {
  const worker = await readFile(new URL('store-worker.js', import.meta.url), 'utf8');
  const stores = await Stores.start(stage, { main: MAIN, files: { 'store-worker.js': worker } });
  const etcd = stores.client('s');
  const value = async () => (await etcd.get('key')).kvs[0]?.value;
  const renameFile = async (from, to) => {
    await stores.act('renameFile', 's', from, to);
    await stores.act('crash', 's');
  };
  await etcd.put('key', 'saved');
  const body = await (await fetch(`${stores.url}/backup/s`)).arrayBuffer();
  const restore = async () => {
    const response = await fetch(`${stores.url}/restore/s`, { method: 'POST', body });
    assert.equal((await response.json()).error, undefined);
  };
  // A restore writes the database's file.
  await restore();
  await etcd.put('key', 'newer');

  await renameFile(LOG, 'aside');
  await assert.rejects(value(), REFUSAL);
  await renameFile('aside', LOG);
  assert.equal(await value(), 'newer');

  await renameFile(LOG, 'aside');
  await assert.rejects(value(), REFUSAL);
  await restore();
  assert.equal(await value(), 'saved');
});
