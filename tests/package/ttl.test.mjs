// The option `ttl` of puts.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { kvorum, start } from './installed.mjs';

const { Clock, json } = kvorum;

async function startWithClock(t) {
  const clock = new Clock();
  const cluster = await start(t, { members: 1, seed: 1, clock });
  const etcd = cluster.client;
  const keys = async () => (await etcd.get('', { prefix: true })).kvs.map(({ key }) => key);
  const leases = async () => (await etcd.call('lease/leases')).leases?.length ?? 0;
  return { clock, cluster, etcd, keys, leases };
}

test('a key with a ttl expires unless it is written again', async (t) => {
  const { clock, etcd, keys, leases } = await startWithClock(t);
  await etcd.namespace('app/').put('typed', { x: 1 }, { ttl: 10, as: json });
  for (const key of ['extended', 'permanent']) await etcd.put(key, 'a', { ttl: 10 });
  await clock.advance(8000);
  assert.deepEqual((await etcd.get('app/typed', { as: json })).kvs[0].value, { x: 1 });
  await etcd.put('extended', undefined, { ttl: 10, ignoreValue: true });
  await etcd.put('permanent', 'b');
  await clock.advance(5000);
  assert.deepEqual(await keys(), ['extended', 'permanent']);
  await clock.advance(8000);
  assert.deepEqual([await keys(), await leases()], [['permanent'], 0]);
});

test('a put that is refused leaves no lease', async (t) => {
  const { etcd, keys, leases } = await startWithClock(t);
  for (const ttl of [0, -1, 1.5, '60', NaN, null]) {
    await assert.rejects(etcd.put('a', 'b', { ttl }), /ttl is a whole number of seconds/);
  }
  await assert.rejects(etcd.put('a', 'b', { ttl: 60, lease: '1' }), /excludes lease/);
  await assert.rejects(etcd.put('a', 'b', { ttl: 60, ignoreLease: true }), /excludes ignoreLease/);
  await assert.rejects(etcd.put('a', 1, { ttl: 60 }), TypeError);
  await assert.rejects(etcd.put('', 'b', { ttl: 60 }), /key is not provided/);
  await assert.rejects(etcd.put('a', undefined, { ttl: 60, ignoreValue: true }), /key not found/);
  const then = [{ put: ['a', 'b', { ttl: 60 }] }, { put: ['c', 'd', { ttl: 1e12 }] }];
  await assert.rejects(etcd.txn({ then }), /too large lease TTL/);
  assert.deepEqual([await keys(), await leases()], [[], 0]);
});

test('a put whose answer is lost keeps its key until the ttl ends', async (t) => {
  const { clock, cluster, etcd, keys } = await startWithClock(t);
  await cluster.loseAnswer('a');
  await assert.rejects(clock.advanceUntil(etcd.put('a', 'b', { ttl: 20 })), /timed out/);
  assert.deepEqual(await keys(), ['a']);
  await clock.advance(22_000);
  assert.deepEqual(await keys(), []);
});

test('a transaction keeps only the leases of the puts that it has run', async (t) => {
  const { clock, etcd, keys, leases } = await startWithClock(t);
  const put = (key, ttl) => ({ put: [key, 'x', { ttl }] });
  const claim = () =>
    etcd.txn({
      if: [{ key: 'a', version: 0 }],
      then: [
        put('a', 5),
        put('b', 5),
        {
          txn: { if: [{ key: 'none', version: 1 }], then: [put('never', 7)], else: [put('c', 10)] },
        },
      ],
      else: [{ get: 'a' }],
    });
  assert.deepEqual([(await claim()).succeeded, await leases()], [true, 2]);
  assert.deepEqual([(await claim()).succeeded, await leases()], [false, 2]);
  await etcd.stm((tx) => tx.put('d', 'x', { ttl: 5 }));
  assert.deepEqual(await keys(), ['a', 'b', 'c', 'd']);
  await clock.advance(7000);
  assert.deepEqual(await keys(), ['c']);
});
