// Counters and takes in a store, locks that outlive a request, and a class that uses its own store.

import assert from 'node:assert/strict';

import { checkCounters, checkResuming, pairOf, times } from '../lib/atomic.mjs';
import { checkSwaps, moving } from '../lib/repeats.mjs';
import { scene } from '../lib/scene.mjs';
import { startForSessions } from '../lib/sessions.mjs';

scene('counters and locks mean in a store what they mean elsewhere', async (stage) => {
  const stores = await startForSessions(stage);
  await checkCounters(() => stores.connect('counters'));
  await checkResuming(() => stores.connect('locks', 'write'));

  const { id } = await stores.client('s').acquire('edit', { ttl: 600 });
  await stores.act('crash', 's');
  await stores.act('release', 's', 'edit', id);
  await assert.rejects(stores.act('release', 's', 'edit', id), { code: 5 });
});

scene('200 callers of one counter make 200 requests, and 200 revisions', async (stage) => {
  const stores = await startForSessions(stage);
  const page = await stores.connect('page', 'write', { prefix: 'hits', barePrefix: true });
  for (const [name, etcd] of Object.entries({ page, worker: stores.client('worker') })) {
    const sums = await times(200, () => etcd.increment('hits', { ttl: 600 }));
    assert.equal(new Set(sums).size, 200);
    assert.equal((await stores.act('counts', name)).calls, 200);
    const { value, modRevision } = await pairOf(etcd, 'hits');
    assert.deepEqual([value, modRevision], ['200', 201]);
  }
  await stores.act('jump', ['page'], 601_000);
  assert.equal(await stores.client('page').increment('hits'), 1);
});

scene('a write that a browser sends twice is applied once', async (stage) => {
  const stores = await startForSessions(stage);
  const twice = async (...request) => {
    await (await fetch(...request)).text();
    return fetch(...request);
  };
  const token = await stores.token('s', 'write');
  const etcd = stores.kvorum.connect(`${stores.url}/kv`, { token, fetch: twice });
  stage.others.unshift({ end: () => etcd.close() });
  assert.deepEqual([await etcd.increment('n'), await etcd.increment('n')], [1, 2]);
  const once = { if: [{ key: 'code', version: 0 }], then: [{ put: ['code', 'a'] }] };
  assert.equal((await etcd.txn(once)).succeeded, true);
  assert.deepEqual([await etcd.take('code'), await etcd.take('code')], ['a', undefined]);
  await etcd.put('large', 'x'.repeat(20_000));
  assert.equal((await etcd.txn({ then: [{ get: 'large' }] })).succeeded, true);
  await assert.rejects(etcd.take('large'), { code: 14, message: /made already/ });
});

scene('a swap is applied once if its copy arrives after a restart', async (stage) => {
  const stores = await startForSessions(stage);
  const token = await stores.token('s', 'write');
  const connect = (fetch) => stores.kvorum.connect(`${stores.url}/kv`, { token, fetch });
  const restart = () => stores.deploy().then(() => fetch);
  await checkSwaps(connect, fetch, { restart: [() => moving(fetch, restart), true] }, [
    'stm',
    'txn',
  ]);
});

scene('another request with a known ID is no copy', async (stage) => {
  const stores = await startForSessions(stage);
  const token = await stores.token('s', 'write');
  const post = (path, request) => stores.post(token, path, { kvorum_request: '1', ...request });
  const value = async (key) => (await stores.client('s').get(key)).kvs[0]?.value;
  const key = btoa('k');
  for (const text of ['first', 'second']) await post('kv/put', { key, value: btoa(text) });
  assert.equal(await value('k'), 'second');
  await post('kv/put', { key });
  await post('kv/deleterange', { key });
  assert.equal(await value('k'), undefined);
  for (const by of [1, 10, 1, 10]) await post('kv/txn', { kvorum_increment: { key, by } });
  assert.equal(await value('k'), '11');
});

scene('a counter in a store obeys users', async (stage) => {
  const stores = await startForSessions(stage);
  const etcd = stores.client('s');
  const [root, ann] = ['root', 'ann'].map((user) => ({ user, password: 'secret' }));
  for (const { user } of [root, ann])
    await etcd.call('auth/user/add', { name: user, password: 'secret' });
  await etcd.call('auth/user/grant', { user: 'root', role: 'root' });
  await etcd.call('auth/enable');
  for (const call of ['increment', 'take']) {
    await assert.rejects(etcd[call]('n'), /user name is empty/);
    await assert.rejects(stores.act('asUser', 's', ann, call, 'n'), { code: 7 });
  }
  assert.equal(await stores.act('asUser', 's', root, 'increment', 'n', { ttl: 60 }), 1);
  assert.equal(await stores.act('asUser', 's', root, 'take', 'n'), '1');
});

scene('a class uses its own store', async (stage) => {
  const stores = await startForSessions(stage);
  for (const sum of [1, 2])
    assert.equal(await stores.act('object', 's', 'vote', 'tea'), `votes/tea ${sum}`);
  assert.equal((await pairOf(stores.client('s'), 'votes/tea')).value, '2');
  await assert.rejects(stores.act('object', 's', 'vote', 'tea', { name: 't' }), /is the store "s"/);
  await assert.rejects(stores.act('object', 's', 'restoreFrom', 't'), /no other store/);

  await assert.rejects(stores.act('unnamed', 'new', 'tea'), /give ownStore { name }/);
  assert.equal(await stores.act('unnamed', 'new', 'tea', { name: 'new' }), 'votes/tea 1');
  assert.equal(await stores.act('unnamed', 'new', 'tea'), 'votes/tea 2');
});
