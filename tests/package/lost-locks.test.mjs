// Each call that ends a lock or a leadership reports its loss.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { kvorum, start } from './installed.mjs';

/** Each takes the lock `a`, runs `meanwhile`, and ends the lock. */
const HOLDERS = {
  lock: (etcd, meanwhile) => etcd.lock('a', meanwhile),
  tryLock: (etcd, meanwhile) => etcd.tryLock('a', meanwhile),
  acquire: async (etcd, meanwhile) => release(await etcd.acquire('a'), meanwhile),
  tryAcquire: async (etcd, meanwhile) => release(await etcd.tryAcquire('a'), meanwhile),
  resumeLock: async (etcd, meanwhile) =>
    release(await etcd.resumeLock('a', (await etcd.acquire('a')).id), meanwhile),
  async campaign(etcd, meanwhile) {
    const leadership = await etcd.campaign('a', 'me');
    await meanwhile();
    await Promise.all([leadership.resign(), leadership.resign()]);
    await leadership.resign();
  },
};

async function release(lock, meanwhile) {
  await meanwhile();
  await Promise.all([lock.release(), lock.release()]);
  await lock.release();
}

const LOSSES = {
  'its key is deleted': (other) => other.delete('a/', { prefix: true }),
  'its lease ends': async (other) =>
    other.call('lease/revoke', { ID: (await other.holder('a')).lease }),
};

for (const [name, hold] of Object.entries(HOLDERS)) {
  test(`the end of ${name} reports a loss, and only a loss`, async (t) => {
    const cluster = await start(t, { members: 1, clock: new kvorum.Clock() });
    const [etcd, other] = [cluster.connect(), cluster.client];
    await hold(etcd, () => {});
    assert.equal(await other.holder('a'), null);
    for (const [how, lose] of Object.entries(LOSSES)) {
      let next;
      const meanwhile = async () => {
        await lose(other);
        next = await other.acquire('a');
      };
      await assert.rejects(hold(etcd, meanwhile), { kind: 'LockLost' }, how);
      await next.release();
    }
  });
}

test('close waits for a release that has begun', async (t) => {
  const cluster = await start(t, { members: 1, clock: new kvorum.Clock() });
  const etcd = cluster.connect();
  const lock = await etcd.acquire('a');
  await Promise.all([lock.release(), etcd.close()]);
  assert.equal(await cluster.client.holder('a'), null);
});
