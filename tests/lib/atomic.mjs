// What counters, takes and resumed locks mean on every host. `connect` returns another client.

import assert from 'node:assert/strict';

import { until } from './until.mjs';

export const times = (count, work) => Promise.all(Array.from({ length: count }, (_, n) => work(n)));
export const pairOf = async (etcd, key) => (await etcd.get(key)).kvs[0];

export async function checkCounters(connect) {
  const clients = [await connect(), await connect(), await connect()];
  const [etcd] = clients;
  const before = (await etcd.get('hits')).revision;
  const sums = await times(60, (n) => clients[n % 3].increment('hits', { ttl: 600 }));
  assert.deepEqual(
    sums.toSorted((a, b) => a - b),
    Array.from({ length: 60 }, (_, n) => n + 1),
  );
  const { value, modRevision, lease } = await pairOf(etcd, 'hits');
  assert.deepEqual([value, modRevision], ['60', before + 60]);
  assert.equal(await etcd.increment('hits', { by: -61, ttl: 300 }), -1);
  assert.equal((await pairOf(etcd, 'hits')).lease, lease);
  assert.deepEqual((await etcd.call('lease/leases')).leases, [{ ID: lease }]);

  assert.equal(await etcd.namespace('app/').increment('n', { by: 7 }), 7);
  assert.equal(await etcd.increment('app/n', { ttl: 300 }), 8);
  assert.equal((await pairOf(etcd, 'app/n')).lease, undefined);

  const max = Number.MAX_SAFE_INTEGER;
  const refused = [
    ...['', 'one', '1.5', '1e3', ' 1', '0x1', '1\n'].map((text) => [text, 1, 9]),
    [`${max}`, 1, 11],
    [`${-max}`, -1, 11],
    ['9'.repeat(20), 1, 11],
  ];
  for (const [text, by, code] of refused) {
    await etcd.put('odd', text);
    await assert.rejects(etcd.increment('odd', { by }), { code, message: /"odd"/ }, text);
    assert.equal((await pairOf(etcd, 'odd')).value, text);
  }
  for (const options of [{ by: 0.5 }, { by: '1' }, { ttl: 0 }, { tll: 5 }])
    await assert.rejects(etcd.increment('hits', options), /by is|ttl is|no option tll/);

  await etcd.put('code', 'once');
  await assert.rejects(etcd.take('code', { as: 'json' }), TypeError);
  const taken = await times(30, (n) => clients[n % 3].take('code'));
  assert.deepEqual(taken.filter(Boolean), ['once']);
  await assert.rejects(etcd.take('', { prefix: true }), /no option prefix/);
}

export async function checkResuming(connect) {
  const [first, second] = [await connect(), await connect()];
  const { id, held, ttl } = await first.acquire('edit', { ttl: 600 });
  await first.close();
  const waiting = second.acquire('edit', { ttl: 600 });
  const queue = async () => (await second.get('edit/', { prefix: true })).kvs;
  await until('the waiter', async () => (await queue()).length === 2);
  const waiter = (await queue()).find(({ lease }) => lease !== id);
  await assert.rejects(second.resumeLock('edit', waiter.lease), { code: 5 });
  await assert.rejects(second.resumeLock('other', id), { code: 5 });
  for (const wrong of [undefined, 7, '0', 'ff', '9'.repeat(19)])
    await assert.rejects(second.resumeLease(wrong), TypeError);

  const lock = await second.resumeLock('edit', id);
  assert.deepEqual([lock.held, lock.ttl], [held, ttl]);
  assert.equal((await second.txn({ if: [held] })).succeeded, true);
  await lock.release();
  const next = await waiting;
  assert.equal((await second.txn({ if: [held] })).succeeded, false);
  await assert.rejects(second.resumeLease(id), { code: 5 });
  await (await second.resumeLease(next.id)).revoke();
  assert.deepEqual(await queue(), []);
  const below = await second.acquire('edit/1');
  await assert.rejects(second.resumeLock('edit', below.id), { code: 5 });
  await below.release();
}
