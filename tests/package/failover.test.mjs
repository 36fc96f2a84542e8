// What the clients of a test cluster meet while it loses its leader.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { kvorum, start } from './installed.mjs';

const { Clock } = kvorum;

/** Makes calls at a follower just after a fault has begun. Returns how and when each has ended. */
async function during(t, fault, options) {
  const clock = new Clock();
  const cluster = await start(t, { seed: 1, clock, ...options });
  const { client } = await cluster.member('follower');
  const began = clock.now();
  const calls = new Promise((resolve) => {
    const outcome = (call) =>
      call.then(
        () => ['ok', clock.now() - began],
        ({ message }) => [message, clock.now() - began],
      );
    clock.setTimeout(() => {
      const read = client.call('kv/range', { key: 'YQ==' });
      const writes = [client.put('a', ''), client.txn({ then: [{ put: ['b', ''] }] })];
      resolve(Promise.all([...writes, read, client.get('a', { serializable: true })].map(outcome)));
    }, 1);
  });
  await cluster[fault]('leader');
  await client.put('after', '');
  const outcomes = await clock.advanceUntil(calls);
  const keys = (await client.get('', { prefix: true })).kvs.map(({ key }) => key);
  return { outcomes, keys };
}

for (const fault of ['crash', 'restart', 'freeze', 'isolate']) {
  test(`during ${fault}, writes time out, and one of two is applied`, async (t) => {
    const { outcomes, keys } = await during(t, fault);
    const timedOut = [
      'etcdserver: request timed out, possibly due to previous leader failure',
      7001,
    ];
    assert.deepEqual(outcomes.slice(0, 2), [timedOut, timedOut]);
    assert.ok(outcomes[2][0] === 'etcdserver: leader changed' && outcomes[2][1] > 900, outcomes[2]);
    assert.deepEqual(
      [outcomes[3], keys],
      [
        ['ok', 1],
        ['a', 'after'],
      ],
    );
  });
}

test('options shorten the wait, or bring back the quick failover', async (t) => {
  const short = await during(t, 'crash', { failoverTimeoutMs: 100 });
  assert.deepEqual(short.outcomes[1], ['etcdserver: request timed out', 101]);
  assert.ok(short.outcomes[0][1] > 900, 'a write that is applied fails only after that');
  const quick = await during(t, 'crash', { quickFailover: true });
  assert.deepEqual(quick.keys, ['a', 'after', 'b']);
  for (const [outcome, ms] of quick.outcomes)
    assert.ok(outcome === 'ok' && ms < 900, `${outcome} ${ms}`);
  await assert.rejects(kvorum.cluster({ failoverTimeoutMs: '1s' }), /failoverTimeoutMs is 0 to/);
});

test('a compaction leaves a watch from a later revision alone', async (t) => {
  const cluster = await start(t, { members: 1 });
  const watch = cluster.client.watch('k', { revision: 4 });
  await watch.ready;
  assert.equal(await cluster.compact(), 3);
  await cluster.client.put('k', 'v');
  assert.equal((await watch[Symbol.asyncIterator]().next()).value.modRevision, 4);
});

test('a failed write at an isolated leader does not return', async (t) => {
  const clock = new Clock();
  const cluster = await start(t, { seed: 1, clock, failoverTimeoutMs: 100 });
  const { client } = await cluster.member('leader');
  const failed = new Promise((resolve) => {
    clock.setTimeout(() => resolve(client.put('k', 'old').catch(({ code }) => code)), 1);
  });
  await cluster.isolate('leader');
  assert.equal(await failed, 14);
  await (await cluster.member('leader')).client.put('k', 'new');
  await cluster.heal();
  await client.put('after', '');
  assert.equal((await client.get('k')).kvs[0].value, 'new');
});
