// `close()` finishes the writes that were called before it, and waits only while answers arrive.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { describe, test } from 'node:test';

import { freePorts } from '../lib/ports.mjs';
import { kvorum, project, start } from './installed.mjs';

const failureOf = (promise) => promise.then(assert.fail, (error) => error);
const pairsOf = async (etcd) =>
  (await etcd.get('', { prefix: true })).kvs.map(({ key, value }) => `${key}=${value}`);

describe('close', { concurrency: true }, () => {
  for (const [name, open] of [
    ['openStore', () => kvorum.openStore({ dir: join(project.dir, 'store') })],
    ['three members', () => kvorum.open({ dir: join(project.dir, 'three'), members: 3 })],
  ]) {
    test(`finishes the writes of ${name} in their order`, async () => {
      const etcd = await open();
      const inner = etcd.namespace('n/');
      const writes = [
        etcd.put('draft', 'a'),
        etcd.delete('draft'),
        etcd.increment('stops'),
        etcd.put('session', 'ann', { ttl: 600 }),
        ...Array.from({ length: 50 }, (_, index) => inner.put('log', `${index}`)),
      ];
      const closed = etcd.close();
      for (const late of [etcd, inner])
        await assert.rejects(late.put('late', ''), { kind: 'Closed', notApplied: true });
      await Promise.all([closed, etcd.close(), ...writes]);
      const again = await open();
      assert.deepEqual(await pairsOf(again), ['n/log=49', 'session=ann', 'stops=1']);
      await again.close();
    });
  }

  test('of a namespace waits for its writes, and leaves the client open', async (t) => {
    const { client } = await start(t);
    const inner = client.namespace('n/');
    inner.put('a', '1');
    inner.delete('a');
    inner.put('b', '2');
    await inner.close();
    assert.deepEqual(await pairsOf(client), ['n/b=2']);
  });

  test('need not be awaited before the next open, and finishes a presence that leaves', async () => {
    const dir = join(project.dir, 'reopened');
    const etcd = await kvorum.openStore({ dir });
    const presence = await etcd.present('here', '');
    for (let count = 0; count < 100; count += 1) etcd.increment('count');
    presence.leave();
    etcd.close();
    const next = await kvorum.openStore({ dir: `${dir}/` });
    assert.deepEqual(await pairsOf(next).finally(() => next.close()), ['count=100']);
  });

  test("needs no advance of a test's clock", async () => {
    const etcd = await kvorum.open({ members: 3, clock: new kvorum.Clock() });
    const writes = [etcd.put('a', '1'), etcd.delete('a')];
    await etcd.close();
    assert.equal((await writes[1]).deleted, 1);
  });

  test('without a majority ends reads, watches and locks first, and then tells each outcome', async (t) => {
    const cluster = await start(t, { clock: new kvorum.Clock() });
    const etcd = cluster.connect({ member: (await cluster.member('leader')).name });
    const watch = etcd.watch('a');
    await watch.ready;
    await cluster.client.acquire('lock');
    const waiter = failureOf(etcd.lock('lock', assert.fail));
    await etcd.get('a');
    await cluster.isolate('leader');
    const order = [];
    const noted = (name, promise) => failureOf(promise).finally(() => order.push(name));
    const ends = Promise.all([
      noted('write', etcd.put('a', '1')),
      noted('write', etcd.delete('a')),
      noted('other', etcd.get('a')),
      noted('other', watch[Symbol.asyncIterator]().next()),
    ]);
    await etcd.close();
    const [sent, unsent, read, watched] = await ends;
    assert.deepEqual(order, ['other', 'other', 'write', 'write']);
    assert.deepEqual([sent.notApplied, unsent.notApplied], [false, true]);
    assert.deepEqual([read.kind, watched.kind], ['Closed', 'Closed']);
    await waiter;
  });

  test('without a connection fails a long queue as not applied', async () => {
    const [port] = await freePorts(1);
    const etcd = kvorum.connect(`http://127.0.0.1:${port}`);
    const errors = Array.from({ length: 100 }, () => failureOf(etcd.put('a', '')));
    await etcd.close();
    // The end of the wait may interrupt an attempt.
    assert.ok((await Promise.all(errors)).filter(({ notApplied }) => !notApplied).length <= 2);
  });
});
