// `list`, which reads a range in pages.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { scene } from '../lib/scene.mjs';
import { startEtcd } from '../lib/etcd.mjs';
import { kvorum, start } from './installed.mjs';

const { Code, connect, number } = kvorum;

async function collect(listing, pick = ({ key }) => key) {
  const all = [];
  for await (const kv of listing) all.push(pick(kv));
  return all;
}

async function readsOneRevision(etcd) {
  const names = Array.from({ length: 100 }, (_, index) => `n/${100 + index}`);
  await etcd.txn({ then: names.map((key, index) => ({ put: [key, index, { as: number }] })) });
  const { revision } = await etcd.put('n0', 'outside');
  const listing = etcd.list('n/', { as: number, pageSize: 30 });
  const values = [];
  for await (const { value } of listing) {
    if (values.push(value) > 1) continue;
    await etcd.delete('n/', { prefix: true });
    await etcd.put('n/late', 'no number');
  }
  assert.deepEqual([values, listing.revision], [names.map((_, index) => index), revision]);
  assert.deepEqual(await collect(etcd.list('n/', { revision, keysOnly: true, as: number })), names);
  assert.deepEqual(await collect(etcd.list()), ['n/late', 'n0']);
  const backwards = etcd.list('n/', { revision, order: 'descend', pageSize: 30 });
  assert.deepEqual(await collect(backwards), names.toReversed());
  assert.deepEqual(await collect(etcd.list('', { order: 'descend', pageSize: 1 })), [
    'n0',
    'n/late',
  ]);

  const interrupted = etcd.list('n/', { revision, pageSize: 1 })[Symbol.asyncIterator]();
  await interrupted.next();
  await etcd.compact(revision + 1);
  await assert.rejects(interrupted.next(), {
    code: Code.OutOfRange,
    message: /has been compacted/,
  });
}

test('a listing shows one revision, or fails once that is compacted', async (t) => {
  await readsOneRevision((await start(t, { members: 1 })).client);
});

scene('list and ttl work with etcd itself', async (stage) => {
  const etcd = connect((await startEtcd(stage)).url);
  await readsOneRevision(etcd.namespace('app/'));
  await etcd.put('a', 'b', { ttl: 600 });
  const [{ lease }] = (await etcd.get('a')).kvs;
  assert.equal((await etcd.call('lease/timetolive', { ID: lease })).grantedTTL, '600');
});

test('pages end at keys with any bytes', async (t) => {
  const { client } = await start(t, { members: 1 });
  const keys = [
    [0],
    [0, 0],
    [97],
    [97, 0],
    [97, 0, 0],
    [97, 255],
    [98],
    [0xc3],
    [255],
    [255, 255],
    [255, 255, 0],
  ];
  const bytes = (...key) => new Uint8Array(key);
  for (const etcd of [client, client.namespace('z/'), client.namespace(bytes(255))]) {
    await client.delete('', { prefix: true });
    if (etcd !== client)
      await client.txn({ then: ['z', 'z0'].map((key) => ({ put: [key, 'outside'] })) });
    await etcd.txn({ then: keys.map((key) => ({ put: [bytes(...key), ''] })) });
    const list = async (key, options) => {
      const inOrder = (order) =>
        collect(etcd.list(key, { bytes: true, pageSize: 1, order, ...options }), (kv) => {
          // The caller owns the bytes, and may change them.
          const copy = [...kv.key];
          kv.key.fill(1);
          return copy;
        });
      const forwards = await inOrder('ascend');
      assert.deepEqual(await inOrder('descend'), forwards.toReversed());
      return forwards;
    };
    assert.deepEqual(await list(''), keys);
    assert.deepEqual(await list(bytes()), keys);
    assert.deepEqual(await list('a'), keys.slice(2, 6));
    assert.deepEqual(await list(bytes(255)), keys.slice(8));
    assert.deepEqual(await list('b', { fromKey: true }), keys.slice(6));
    assert.deepEqual(await list('', { rangeEnd: 'b' }), keys.slice(0, 6));
    assert.deepEqual(await list('a', { prefix: false }), [[97]]);
    assert.deepEqual(await list('none'), []);
    const values = await collect(etcd.list('', { pageSize: 1 }), ({ value }) => value);
    assert.equal(values.length, keys.length);
  }
});

test('a backward listing ignores the writes during its loop', async (t) => {
  const { client: etcd } = await start(t, { members: 1 });
  for (const key of ['a', 'c', 'd']) await etcd.put(key, '');
  const seen = [];
  for await (const { key } of etcd.list('', { order: 'descend', pageSize: 1 })) {
    seen.push(key);
    await etcd.txn({ then: [{ delete: 'a' }, { put: ['b', ''] }] });
  }
  assert.deepEqual(seen, ['d', 'c', 'a']);
});

test('a listing refuses wrong options, and ends with its signal', async (t) => {
  const { client: etcd } = await start(t, { members: 1 });
  assert.throws(() => etcd.list('a', { limit: 1 }), /list has no option limit/);
  assert.throws(() => etcd.list('a', { pageSize: 0 }), /pageSize is a whole number/);
  assert.throws(() => etcd.list('a', { order: 'desc' }), /order is one of ascend, descend/);
  assert.throws(() => etcd.list({ prefix: 'a' }), /a key or a value is a text/);
  for (const key of ['a', 'b']) await etcd.put(key, '');
  const abort = new AbortController();
  await assert.rejects(
    collect(etcd.list('', { signal: abort.signal }), () => abort.abort()),
    { name: 'AbortError' },
  );
});
