// A copy means what the original meant: an export has the remaining time of its keys, and a restore
// uses no revision twice, and opens no protected store.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { startBucket } from '../lib/archive.mjs';
import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

const RESTORED = /the store was restored/;
/** One more than an export looks up together. */
const LEASES = 501;

const MAIN = `
  import { store } from 'kvorum/cloudflare';
  import worker, { Store as Base, actions } from 'store-worker.js';

  export class Store extends Base {
    calls = 0;
    kvorumCall(...args) {
      this.calls += 1;
      return super.kvorumCall(...args);
    }
    takeCalls() {
      return [this.calls, (this.calls = 0)][0];
    }
    loseLog() {
      this.ctx.storage.sql.exec("UPDATE kvorum_files SET name = 'aside' WHERE name GLOB 'log-*'");
    }
  }
  actions.takeCalls = (env, name) => env.STORES.getByName(name).takeCalls();
  actions.loseLog = (env, name) => env.STORES.getByName(name).loseLog();
  actions.watch = async (env, name, revision) => {
    for await (const { value } of store(env.STORES, name).watch('k', { revision })) return value;
  };
  actions.copy = async (env, name, from, options) =>
    store(env.STORES, name).restore(await store(env.STORES, from).backup(), options);
  actions.exportDuring = async (env, name, calls) => {
    const etcd = store(env.STORES, name);
    const stream = await etcd.export({ prefix: 'z/' });
    for (const [method, ...args] of calls) await etcd[method](...args);
    return new Response(stream).text();
  };
  export default worker;
`;

async function start(stage, vars) {
  const worker = await readFile(new URL('store-worker.js', import.meta.url), 'utf8');
  return Stores.start(stage, { main: MAIN, files: { 'store-worker.js': worker }, vars });
}

const download = async ({ url }, kind, name) => (await fetch(`${url}/${kind}/${name}`)).blob();

async function restore({ url }, name, body) {
  const { result, error } = await (
    await fetch(`${url}/restore/${name}`, { method: 'POST', body })
  ).json();
  assert.equal(error, undefined);
  return result;
}

scene('each host exports the remaining time of the keys that expire', async (stage) => {
  const stores = await start(stage);
  const local = await stores.kvorum.openStore({ dir: `${stage.dir}/local` });
  stage.ends({ end: () => local.close() });
  for (const [host, etcd, exported] of [
    ['openStore', local, async () => new Response(await local.export())],
    ['a Durable Object', stores.client('a'), () => download(stores, 'export', 'a')],
  ]) {
    await etcd.put('color', 'red');
    const put = (at) => etcd.put(`login/${at}`, 'ann', { ttl: 1000 * (at + 1) });
    for (let first = 0; first < LEASES; first += 3)
      await Promise.all([first, first + 1, first + 2].map(put));
    await stores.act('takeCalls', 'a');
    const lines = (await (await exported()).text()).trim().split('\n');
    const [head, color, ...logins] = lines.slice(0, -1).map((line) => JSON.parse(line));
    assert.equal(head.version, 2, `${host}: 0.6.0 would import version 1 without its leases`);
    assert.ok(!('lease' in color) && !('ttl' in color), host);
    assert.equal(new Set(logins.map(({ lease }) => BigInt(lease))).size, LEASES, host);
    for (const { key, ttl } of logins)
      assert.equal(`login/${Math.ceil(ttl / 1000) - 1}`, atob(key), host);
    assert.ok((await stores.act('takeCalls', 'a')) < 20, 'a Worker has few subrequests');
  }
});

scene('an export keeps each key that outlives its lease', async (stage) => {
  const stores = await start(stage);
  const local = await stores.kvorum.openStore({ dir: `${stage.dir}/local` });
  stage.ends({ end: () => local.close() });
  const exportLocal = async (calls) => {
    const stream = await local.export({ prefix: 'z/' });
    for (const [method, ...args] of calls) await local[method](...args);
    return new Response(stream).text();
  };
  /** Keys that come first, so that a stream which reads ahead has not reached the others. */
  const fillers = ['z/0', 'z/1'];
  const calls = [
    ['put', 'z/refreshed', 'new', { ttl: 5000 }],
    ['put', 'z/permanent', 'new'],
    ['delete', 'z/deleted'],
    ['delete', 'z/recreated'],
    ['put', 'z/recreated', 'new', { ttl: 5000 }],
  ];
  for (const [host, etcd, exported] of [
    ['openStore', local, () => exportLocal(calls)],
    ['a Durable Object', stores.client('a'), () => stores.act('exportDuring', 'a', calls)],
  ]) {
    for (const key of fillers) await etcd.put(key, 'x'.repeat(600_000));
    for (const name of ['refreshed', 'permanent', 'deleted', 'recreated'])
      await etcd.put(`z/${name}`, 'old', { ttl: 1000 });
    const lines = (await exported()).trim().split('\n');
    const found = lines.slice(1 + fillers.length, -1).map((line) => {
      const { key, value, lease, ttl } = JSON.parse(line);
      return [atob(key), atob(value), Boolean(lease), ttl && Math.ceil(ttl / 1000)];
    });
    const expected = [
      ['z/permanent', 'old', true, undefined],
      ['z/refreshed', 'old', true, 5],
    ];
    assert.deepEqual(found, expected, host);
  }
});

scene('each restore over a store continues above its last revision', async (stage) => {
  const bucket = await startBucket(stage);
  const stores = await start(stage, { ...bucket, STORE_ARCHIVE: 's3://bucket/stores' });
  const afterCrash = async (name, backup) => {
    await stores.act('crash', name);
    return restore(stores, name, backup);
  };
  for (const [name, replace] of Object.entries({
    backup: (name, backup) => restore(stores, name, backup),
    asleep: afterCrash,
    twice: async (name, backup) => {
      await restore(stores, name, backup);
      return afterCrash(name, backup);
    },
    revision: (name) => stores.client(name).restoreArchive({ at: 3 }),
    other: (name) => stores.client(name).restoreArchive({ from: 'backup', at: 3 }),
    broken: async (name, backup) => {
      // Only the database's file, which a restore writes, shows that a log is lost.
      await restore(stores, name, backup);
      await stores.act('loseLog', name);
      await stores.act('crash', name);
      return stores.client(name).restoreArchive({ from: 'backup', at: 3, force: true });
    },
  })) {
    const etcd = stores.client(name);
    const read = async (options) => (await etcd.get('k', options)).kvs[0].value;
    await etcd.put('k', 'first');
    await etcd.put('k', 'saved');
    const backup = await download(stores, 'backup', name);
    await etcd.put('k', 'undone');
    const { revision: used } = await etcd.put('k', 'undone again');

    const { revision } = await replace(name, backup);
    assert.ok(revision > used, `${name}: ${revision}`);
    await stores.act('crash', name);
    assert.deepEqual(await etcd.put('k', 'new'), { revision: revision + 1 }, name);
    const values = await Promise.all([2, 3, revision, 0].map((revision) => read({ revision })));
    assert.deepEqual(values, ['first', 'saved', 'saved', 'new'], name);
    for (const from of [4, revision]) assert.equal(await stores.act('watch', name, from), 'new');
    await assert.rejects(read({ revision: used }), RESTORED, name);

    // Its backup and its archive have a history with a hole.
    const copy = stores.client(`copy of ${name}`);
    const copied = await restore(stores, `${name}-copy`, await download(stores, 'backup', name));
    assert.deepEqual(copied, { revision: revision + 1 }, name);
    for (const [at, value] of [
      [used, 'undone again'],
      [revision, 'saved'],
    ]) {
      await copy.restoreArchive({ from: name, at });
      assert.equal((await copy.get('k')).kvs[0].value, value, `${name} at ${at}`);
    }
  }
});

scene('no client takes an undone revision for one of the present history', async (stage) => {
  const stores = await start(stage);
  const etcd = stores.client('a');
  await etcd.put('k', 'saved');
  const backup = await download(stores, 'backup', 'a');
  const { revision } = await etcd.put('k', 'undone');
  const undone = await download(stores, 'backup', 'a');
  await restore(stores, 'a', backup);
  await etcd.put('k', 'new');

  const token = await stores.token('a', 'read');
  let remote = await stores.connect('a');
  const key = btoa('k');
  const post = async (path, body) => (await stores.post(token, path, body)).text();
  const inTxn = { success: [{ request_txn: { success: [{ requestRange: { key, revision } }] } }] };
  const watch = { create_request: { key, startRevision: revision + 1 } };
  const entrances = Object.entries({
    "the Worker's read": () => etcd.get('k', { revision }),
    "the Worker's watch": () => stores.act('watch', 'a', revision + 1),
    "a client's read": () => remote.get('k', { revision }),
    "a client's watch": async () => {
      for await (const event of remote.watch('k', { revision: revision + 1 })) return event;
      return undefined;
    },
    'a read by HTTP': () => post('kv/range', { key, revision }),
    'a transaction': () => post('kv/txn', inTxn),
    'a WebSocket': async () => {
      const socket = await stores.socket(token, 'watch', watch);
      return until('an answer', () => socket.heard[0]);
    },
  });
  const refuseAll = async (after, why) => {
    for (const [entrance, ask] of entrances) {
      const answer = await ask().then(JSON.stringify, ({ message }) => message);
      assert.match(answer, why, `${entrance} after ${after}`);
    }
  };
  await refuseAll('a restore', RESTORED);
  await restore(stores, 'a', await download(stores, 'backup', 'a'));
  remote = await stores.connect('a');
  await refuseAll('a second restore', RESTORED);

  await restore(stores, 'a', undone);
  assert.equal((await etcd.get('k', { revision })).kvs[0].value, 'undone');

  await etcd.destroy();
  await etcd.put('k', 'anew');
  remote = await stores.connect('a');
  await refuseAll('a deletion', /the store was restored|is a future revision/);
});

scene('no restore over a store turns authentication off, unless it is asked to', async (stage) => {
  const bucket = await startBucket(stage);
  const stores = await start(stage, { ...bucket, STORE_ARCHIVE: 's3://bucket/stores' });
  await stores.client('open').put('k', 'saved');
  await stores.client('open').archive();
  const root = { user: 'root', password: 'secret' };
  for (const [name, replace] of Object.entries({
    backup: (options) => stores.act('copy', 'backup', 'open', options),
    archive: (options) => stores.client('archive').restoreArchive({ from: 'open', ...options }),
  })) {
    const etcd = stores.client(name);
    await etcd.call('auth/user/add', { name: root.user, password: root.password });
    await etcd.call('auth/user/grant', { user: 'root', role: 'root' });
    await etcd.call('auth/enable', {});
    await stores.act('crash', name);
    await replace({});
    await assert.rejects(etcd.get('k'), /user name is empty/, name);
    assert.equal((await stores.act('asUser', name, root, 'get', 'k')).kvs[0].value, 'saved', name);
    await replace({ keepAuth: false });
    assert.equal((await etcd.get('k')).kvs[0].value, 'saved', name);
  }
});
