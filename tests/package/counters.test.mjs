// Counters, takes, presence, and leases and locks that are taken up: with members here, and with etcd.

import assert from 'node:assert/strict';

import { checkCounters, checkResuming, pairOf } from '../lib/atomic.mjs';
import { startEtcd } from '../lib/etcd.mjs';
import { scene } from '../lib/scene.mjs';
import { test } from '../lib/slow.mjs';
import { connectTo } from '../lib/store_clients.mjs';
import { until } from '../lib/until.mjs';
import { enableUsers, kvorum, start } from './installed.mjs';

const { Clock, json } = kvorum;

async function checkPresence(connect) {
  const [ann, again, other] = [connect(), connect(), connect()];
  const value = async () => (await pairOf(other, 'room/ann'))?.value;
  const first = await ann.namespace('room/').present('ann', { n: 1 }, { as: json });
  assert.equal(await value(), '{"n":1}');
  await other.delete('room/ann');
  await until('the key to be put again', value);
  const second = await again.present('room/ann', 'two');
  await second.leave();
  await until('the first value', async () => (await value()) === '{"n":1}');
  await first.leave();
  assert.deepEqual([await value(), first.signal.aborted], [undefined, true]);
  assert.equal((await other.call('lease/leases')).leases, undefined);
}

for (const check of [checkCounters, checkResuming, checkPresence]) {
  test(`${check.name} with members in this process`, async (t) => {
    const cluster = await start(t);
    await check(() => cluster.connect());
  });

  scene(`${check.name} with etcd`, async (stage) => {
    const { url } = await startEtcd(stage);
    await check(() => connectTo(stage, kvorum, url));
  });
}

test('an increment whose answer is lost is not applied again', async (t) => {
  const cluster = await start(t, { members: 1 });
  await cluster.loseAnswer('n');
  await assert.rejects(cluster.client.increment('n', { ttl: 600 }), /request timed out/);
  assert.equal(await cluster.client.increment('n'), 2);
});

test('a presence by a lease outlasts a compaction, and leaves a plain put alone', async (t) => {
  const clock = new Clock();
  const cluster = await start(t, { members: 1, seed: 1, clock });
  const etcd = cluster.client;
  await etcd.present('k', 'here');
  const before = await pairOf(etcd, 'k');
  await cluster.compact();
  await clock.advance(1000);
  assert.deepEqual(await pairOf(etcd, 'k'), before);
  await etcd.put('k', 'for good');
  await cluster.expireLease(before.lease);
  await clock.advance(60_000);
  assert.equal((await pairOf(etcd, 'k')).value, 'for good');
});

test('a counter obeys users', async (t) => {
  const cluster = await start(t, { members: 1, user: 'root', password: 'secret' });
  await cluster.client.call('auth/user/add', { name: 'ann', password: 'a' });
  await enableUsers(cluster.client);
  const ann = cluster.connect({ user: 'ann', password: 'a' });
  for (const call of ['increment', 'take']) await assert.rejects(ann[call]('n'), { code: 7 });
  await assert.rejects(ann.present('n', ''), { code: 7 });
  assert.equal(await cluster.client.increment('n'), 1);
});

test('only renewals keep a counter, a lock and a presence alive', async (t) => {
  const clock = new Clock();
  const cluster = await start(t, { members: 1, seed: 1, clock });
  const [etcd, guest] = [cluster.client, cluster.connect()];
  const keys = async () => (await etcd.get('', { prefix: true })).kvs.map(({ key }) => key[0]);
  await etcd.increment('counter', { ttl: 10 });
  const { id } = await etcd.acquire('lock', { ttl: 10 });
  const lease = await etcd.lease(10, { keepAlive: false });
  await etcd.put('kept', '', { lease: await etcd.resumeLease(lease.id) });
  const presence = await guest.present('present', '');
  await clock.advance(8000);
  await etcd.increment('counter', { ttl: 10 });
  await etcd.resumeLock('lock', id);
  await clock.advance(5000);
  assert.deepEqual(await keys(), ['k', 'l', 'p']);
  await cluster.expireLease((await pairOf(etcd, 'present')).lease);
  await clock.advance(60_000);
  assert.deepEqual(await keys(), ['k', 'p']);
  await guest.close();
  await clock.advance(17_000);
  assert.deepEqual([await keys(), presence.signal.aborted], [['k'], true]);
});
