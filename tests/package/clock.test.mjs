// `open` with a Clock, and under the fake timers of a test runner.

import assert from 'node:assert/strict';

import { test } from '../lib/slow.mjs';
import { enableUsers, kvorum, project } from './installed.mjs';

const { Clock, number, open } = kvorum;

async function start(t, options) {
  const clock = new Clock();
  const etcd = await open({ seed: 1, clock, ...options });
  t.after(() => etcd.close());
  return { clock, etcd };
}

test('a lock stays held while the clock advances', async (t) => {
  for (const members of [1, 3]) {
    const { clock, etcd } = await start(t, { members });
    await etcd.lock('job', async ({ signal }) => {
      await clock.advance(61_000);
      assert.equal((await etcd.get('job/', { prefix: true })).count, 1);
      assert.equal(signal.aborted, false);
    });
  }
});

test('conflicts and logins need no advance', async (t) => {
  const { clock, etcd } = await start(t, { user: 'root', password: 'secret' });
  await enableUsers(etcd);
  await etcd.watch('count').ready;
  const add = () =>
    etcd.stm(async (tx) =>
      tx.put('count', ((await tx.get('count', { as: number })) ?? 0) + 1, { as: number }),
    );
  await Promise.all([add(), add(), add(), add()]);
  assert.equal((await etcd.get('count')).kvs[0].value, '4');
  assert.equal(clock.now(), 0);
});

test('the clock advances beside a client that never pauses', async (t) => {
  const { clock, etcd } = await start(t);
  let isDone = false;
  const busy = (async () => {
    while (!isDone) await etcd.put('key', 'value');
  })();
  await clock.advance(500);
  isDone = true;
  await busy;
  assert.equal(clock.now(), 500);
});

test('advanceUntil stops when the promise is settled, or says that it is not', async (t) => {
  const { clock, etcd } = await start(t);
  await etcd.put('key', 'value', { lease: await etcd.lease(5, { keepAlive: false }) });
  const events = etcd.watch('key')[Symbol.asyncIterator]();
  const next = events.next();
  await assert.rejects(clock.advanceUntil(next, 4000), /still pending after 4000 ms/);
  assert.equal((await clock.advanceUntil(next)).value.type, 'delete');
  assert.equal(clock.now(), 5000);
  await assert.rejects(clock.advanceUntil(etcd.get('key', { revision: 99 })), /future revision/);
  await assert.rejects(
    clock.advanceUntil(() => {}),
    /needs a promise/,
  );
  await assert.rejects(clock.advance(), /0 or more milliseconds/);
});

test('fake timers do not stop members or clients, whenever they begin', async () => {
  const fake = `
    for (const name of ['setTimeout', 'setInterval', 'setImmediate', 'clearTimeout', 'clearInterval']) {
      globalThis[name] = () => 0;
    }
    globalThis.performance = { now: () => 0 };
  `;
  const steps = [
    "const { open } = await import('kvorum'); const { cluster } = await import('kvorum/testing');",
    'const [one, three, test] = [await open(), await open({ members: 3 }), await cluster()];',
    `await test.crash('leader');
    for (const client of [one, three, test.client]) console.log((await client.put('a', 'b')).revision);
    await Promise.all([one.close(), three.close(), test.close()]);`,
  ];
  for (const at of steps.keys()) {
    assert.equal(
      await project.run(steps.toSpliced(at, 0, fake).join('\n')),
      '2\n2\n2\n',
      `before step ${at}`,
    );
  }
});
