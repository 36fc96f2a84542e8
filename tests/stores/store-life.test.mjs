// A store's whole life: backup, restore, export, archive and deletion.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { startBucket } from '../lib/archive.mjs';
import { need } from '../lib/env.mjs';
import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';
import { Stores } from '../lib/stores.mjs';

const all = async (etcd, options) => (await etcd.get('', { prefix: true, ...options })).kvs;
const ctl = async (env, ...args) =>
  (await promisify(execFile)(need('KVORUM_BIN'), ['ctl', ...args], { env })).stdout;

scene('a store is saved, restored, exported and deleted', async (stage) => {
  const stores = await Stores.start(stage);
  const [a, b] = ['a', 'b'].map((name) => stores.client(name));
  await a.put('k', 'old');
  await a.put('k', 'new');
  await a.put('leased', '', { ttl: 600 });
  for (const key of ['large/1', 'large/2']) await a.put(key, key.repeat(150_000));
  const download = await fetch(`${stores.url}/backup/a`, {
    headers: { 'Accept-Encoding': 'identity' },
  });
  const file = Buffer.from(await download.arrayBuffer());
  // R2 takes only a stream whose length the runtime knows.
  assert.equal(download.headers.get('Content-Length'), `${file.length}`);
  await writeFile(join(stage.dir, 'a.db'), file);
  assert.equal(
    JSON.parse(await ctl({}, 'snapshot', 'status', join(stage.dir, 'a.db'), '-w', 'json')).revision,
    6,
  );

  await b.put('before', 'the restore');
  const remote = await stores.connect('b');
  const live = remote.live('', { prefix: true });
  let failure;
  live.subscribe(
    () => {},
    (error) => {
      failure = error;
    },
  );
  const watch = remote.watch('never');
  await Promise.all([watch.ready, until('the live keys', () => live.value?.length === 1)]);
  const restore = async (body) =>
    (await fetch(`${stores.url}/restore/b`, { method: 'POST', body })).json();
  const damaged = Buffer.from(file).fill(1, 20_000, 20_010);
  for (const body of [
    'no backup',
    damaged,
    damaged.subarray(0, -1),
    damaged.subarray(0, -32),
    file.subarray(0, file.length / 2),
    new Uint8Array(0),
  ]) {
    assert.match((await restore(body)).error.message, /the backup is refused/);
  }
  assert.equal((await all(b)).length, 1);
  assert.deepEqual(await restore(file), { result: { revision: 6 } });
  await assert.rejects(watch[Symbol.asyncIterator]().next(), /the store was restored/);
  await until('the restored keys', () => live.value.length === 4);
  await stores.kill();
  await stores.run();
  assert.deepEqual(await all(b), await all(a));
  assert.equal((await all(b, { revision: 2 }))[0].value, 'old');
  assert.equal((await b.call('lease/leases')).leases.length, 1);
  assert.notEqual((await stores.act('inspect', 'b')).alarm, null);

  const lines = (await (await fetch(`${stores.url}/export/b`)).text()).split(/(?<=\n)/);
  const end = JSON.parse(lines.pop());
  assert.deepEqual(end, {
    keys: '4',
    sha256: createHash('sha256').update(lines.join('')).digest('hex'),
  });
  assert.equal(JSON.parse(lines[0]).revision, '6');
  assert.deepEqual(JSON.parse(lines[1]), {
    key: btoa('k'),
    value: btoa('new'),
    create_revision: '2',
    mod_revision: '3',
    version: '2',
  });

  await b.put('again', '');
  await until('the watch after the restart', () => live.value.length === 5);
  await stores.client('c').put('k', '');
  const locked = (await stores.connect('c')).lock(
    'l',
    async ({ signal }) => {
      await until(
        'the watch of the lock',
        async () => (await stores.act('inspect', 'c')).sockets === 1,
      );
      await stores.client('c').destroy();
      await until('the loss of the lock', () => signal.aborted);
    },
    { ttl: 600 },
  );
  await assert.rejects(
    locked,
    ({ kind, cause }) => kind === 'LockLost' && cause.kind === 'StoreDeleted',
  );
  await b.destroy();
  await until('the end of the live keys', () => /the store was deleted/.test(failure.message));
  const { tables, alarm } = await stores.act('inspect', 'b');
  assert.deepEqual({ tables, alarm }, { tables: 0, alarm: null });
  assert.deepEqual(await b.put('k', 'anew'), { revision: 2 });
  await assert.rejects(b.restoreArchive(), /has no archive/);
});

scene('a store is restored from its archive', async (stage) => {
  const bucket = await startBucket(stage);
  const vars = {
    ...bucket,
    STORE_ARCHIVE: 's3://bucket/stores',
    STORE_ARCHIVE_INTERVAL: '1h',
    STORE_HISTORY: 'all',
  };
  const stores = await Stores.start(stage, { vars });
  const [a, below] = ['a', 'a/../b'].map((name) => stores.client(name));
  const value = async (etcd) => (await all(etcd))[0]?.value;
  await below.put('k', 'of another store');
  await below.archive();
  await a.put('k', '1');
  assert.deepEqual(await a.archive(), { revision: 2 });
  await a.put('k', '2');
  await a.put('k', '3');
  // History that is compacted stays until the archive has it.
  await a.compact(4);
  await stores.act('crash', 'a');
  assert.notEqual((await stores.act('inspect', 'a')).alarm, null);
  await a.archive();
  await sleep(1000);
  const time = Date.now();
  await sleep(1000);
  await a.delete('k');
  assert.match(await ctl(bucket, 'archive', 'verify', 's3://bucket/stores/a'), /./);

  assert.deepEqual(await stores.client('copy').restoreArchive({ from: 'a', at: 3 }), {
    revision: 3,
  });
  assert.equal(await value(stores.client('copy')), '2');
  await assert.rejects(a.restoreArchive({ from: 'nobody' }), /has nothing of store "nobody"/);
  await assert.rejects(stores.act('rewind', 'a', 0), /does not reach back/);
  assert.deepEqual(await stores.act('rewind', 'a', time), { revision: 7 });
  assert.equal(await value(a), '3');
  await a.put('k', 'last');
  await a.destroy();
  assert.equal(await value(a), undefined);
  await a.restoreArchive();
  assert.equal(await value(a), 'last');
  await a.destroy();
  await sleep(1000);
  const deleted = Date.now();
  await sleep(1000);
  await a.put('k', 'stray');
  await stores.act('rewind', 'a', deleted);
  assert.equal(await value(a), 'last');
  await below.restoreArchive();
  assert.equal(await value(below), 'of another store');
});
