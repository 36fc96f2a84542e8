// The limits of a client's one socket to a store: what is refused, and that all else goes on.

import assert from 'node:assert/strict';

import { startRooms } from '../lib/rooms.mjs';
import { scene } from '../lib/scene.mjs';
import { nextValue } from '../lib/store_clients.mjs';
import { until } from '../lib/until.mjs';

const times = (length, make) => Array.from({ length }, (_, index) => make(index));

scene('a socket has limits for the size of its watches and presences', async (stage) => {
  const { stores, page } = await startRooms(stage);
  const [{ etcd }, admin] = [await page('a'), stores.client('a')];
  await etcd.put('other', '');
  const keys = times(40, (index) => `${index}`.padEnd(10_000));
  const watches = keys.map((key) => etcd.watch(key));
  await assert.rejects(watches[39].ready, { code: 3, message: /use a prefix/ });
  watches[0].close();
  await etcd.watch(keys[39]).ready;
  await stores.act('doze', 'a');
  await admin.put(keys[38], 'woken');
  assert.equal(await nextValue(watches[38]), 'woken');

  const presences = await Promise.all(
    times(12, (index) => etcd.present(`p/${index}`, 'x'.repeat(800))),
  );
  const present = async () => (await admin.get('p/', { prefix: true })).kvs;
  assert.equal((await present()).length, 12);
  await stores.act('doze', 'a');
  await admin.delete('p/', { prefix: true });
  await until('all to be back', async () => (await present()).length === 12);
  await Promise.all(presences.map((one) => one.leave()));
  assert.deepEqual(await present(), []);
});

scene('a store has 10,000 different watches, and a further one waits for room', async (stage) => {
  const { stores, page } = await startRooms(stage);
  const [admin, watches] = [stores.client('a'), []];
  await admin.put('other', '');
  for (const name of 'ab') {
    const { etcd } = await page('a');
    watches.push(...times(5000, (index) => etcd.watch(name + index)));
    await Promise.all(watches.map(({ ready }) => ready));
  }
  const errors = [];
  const further = (await page('a')).etcd.watch('b4999', { onError: (error) => errors.push(error) });
  await until('a refusal', () => /10000 different watches/.test(errors[0]));
  watches[0].close();
  await further.ready;
  await admin.put('b4999', 'new');
  for (const watch of [further, watches.at(-1)]) assert.equal(await nextValue(watch), 'new');
});

scene('a woken socket keeps the scope and the end of its token', async (stage) => {
  const { stores, page } = await startRooms(stage);
  const scoped = async (scope) => (await page('a', { scope })).etcd;
  const owner = await scoped({ prefix: 'a/' });
  const [brief, other] = [await scoped({ ttl: 100 }), await scoped({ prefix: 'b/' })];
  const [kept, ended] = [owner, brief].map((etcd) => etcd.watch('a/k'));
  const [lease] = await Promise.all([owner.lease(600), kept.ready, ended.ready]);
  await other.put('b/k', '');
  await stores.act('doze', 'a');
  for (const call of [
    () => other.watch('a/k').ready,
    () => other.watch('b/', { fromKey: true }).ready,
    () => other.increment('a/k'),
    () => other.take('a/k'),
    () => other.put('a/k', '', { ttl: 60 }),
    () => other.txn({ if: [{ key: 'a/k', version: 0 }] }),
    () => other.call('lease/revoke', { ID: lease.id }),
  ])
    await assert.rejects(call, { code: 7 });
  await stores.act('jump', 'a', 101_000);
  await stores.client('a').put('a/k', 'secret');
  assert.equal(await nextValue(kept), 'secret');
  await assert.rejects(nextValue(ended), { code: 16 });
});
