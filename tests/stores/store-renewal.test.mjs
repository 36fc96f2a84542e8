// Tokens that renew, and tokens with limits.

import assert from 'node:assert/strict';

import { times } from '../lib/atomic.mjs';
import { scene } from '../lib/scene.mjs';
import { startForSessions } from '../lib/sessions.mjs';
import { actAsPage, connectTo, nextValue } from '../lib/store_clients.mjs';
import { until } from '../lib/until.mjs';

for (const kind of ['a page', 'Node']) {
  scene(`watches, live keys and locks go on with new tokens: ${kind}`, async (stage) => {
    if (kind === 'a page') actAsPage(stage);
    const stores = await startForSessions(stage);
    const owner = stores.client('s');
    const failures = [];
    let tokens = 0;
    const token = async () => {
      if (failures.length > 0) return failures.shift()();
      tokens += 1;
      return `${await stores.token('s', 'write', { prefix: 'a/', ttl: 100 })}\n`;
    };
    const etcd = connectTo(stage, stores.kvorum, `${stores.url}/kv`, { token });
    const watch = etcd.watch('a/k');
    const live = etcd.live('a/k');
    live.subscribe(() => {}, assert.ifError);
    await watch.ready;
    const first = await owner.acquire('a/lock', { ttl: 3600 });
    const waiter = etcd.lock('a/lock', ({ signal }) => signal.aborted, { ttl: 3600 });
    await until('the waiter', async () => (await owner.get('a/lock/', { prefix: true })).count > 1);
    assert.equal(tokens, 1);

    for (const value of ['1', '2', '3']) {
      if (value === '2') failures.push(assert.fail, () => '<html>Bad Gateway\n</html>');
      await stores.act('jump', ['s'], 101_000);
      await owner.put('a/k', value);
      await owner.put('a/k', `${value}b`);
      assert.deepEqual([await nextValue(watch), await nextValue(watch)], [value, `${value}b`]);
      await until('the live value', () => live.value[0].value === `${value}b`);
    }
    await stores.act('jump', ['s'], 101_000);
    await stores.act('release', 's', 'a/lock', first.id);
    assert.equal(await waiter, false);
    assert.equal((await owner.get('a/lock/', { prefix: true })).count, 0);
    await stores.act('jump', ['s'], 101_000);
    assert.equal(new Set(await times(20, () => etcd.increment('a/n'))).size, 20);
    assert.equal(await owner.increment('a/n'), 21);
    assert.equal(tokens, 6);
  });
}

scene('a function that has no valid token ends calls and watches', async (stage) => {
  actAsPage(stage);
  const stores = await startForSessions(stage);
  for (const [token, code] of [
    [() => 'Unauthorized', 16],
    [() => 'Please log in', 16],
    [() => new Response(), 3],
  ]) {
    const etcd = connectTo(stage, stores.kvorum, `${stores.url}/kv`, { token });
    await assert.rejects(etcd.watch('k').ready, { code });
    await assert.rejects(etcd.put('k', ''), { code });
  }
  const token = () => new Promise(() => {});
  const etcd = connectTo(stage, stores.kvorum, `${stores.url}/kv`, { token });
  await assert.rejects(etcd.get('k', { signal: AbortSignal.timeout(10) }), {
    name: 'TimeoutError',
  });
});

scene('tokens that expire during an outage do not end a watch', async (stage) => {
  const stores = await startForSessions(stage);
  await stores.client('s').put('k', 'v');
  const statuses = [401, 503, 401, 503, 401, 503, 401, 503];
  const etcd = connectTo(stage, stores.kvorum, `${stores.url}/kv`, {
    token: () => stores.token('s'),
    fetch: async (...args) =>
      statuses.length > 0 ? new Response('', { status: statuses.shift() }) : fetch(...args),
  });
  assert.equal(await nextValue(etcd.watch('k', { revision: 1 })), 'v');
});

scene('a token limits the size of values', async (stage) => {
  actAsPage(stage);
  const stores = await startForSessions(stage);
  const etcd = await stores.connect('s', 'write', { limits: { valueBytes: 4 } });
  await etcd.put('k', '1234');
  const { revision } = await etcd.put('n', '9999');
  const nested = { else: [{ txn: { then: [{ put: ['k', '12345'] }] } }] };
  for (const write of [
    () => etcd.put('k', '12345'),
    () => etcd.put('k'.repeat(5000), ''),
    () => etcd.txn(nested),
    () => etcd.increment('n'),
    () => etcd.present('p', '12345'),
    () => etcd.campaign('e', '12345'),
    () => etcd.call('election/proclaim', { leader: { key: btoa('k'.repeat(5000)) } }),
    () => etcd.call('election/campaign', { name: btoa('e'), value: btoa('12345') }),
  ])
    await assert.rejects(write(), { code: 8, message: /valueBytes is 4/ }, `${write}`);
  assert.equal((await etcd.get('k')).revision, revision);
  for (const limits of [{ valueBytes: -1 }, { writesPerSecond: '5' }, { writes: 5 }, null])
    await assert.rejects(stores.token('s', 'write', { limits }), { name: 'TypeError' });
  await assert.rejects(stores.token('s', 'admin', { limits: { valueBytes: 1 } }), /no limits/);
});

scene('a token limits its writes a second', async (stage) => {
  const stores = await startForSessions(stage);
  const connect = (holder) =>
    stores.connect('s', 'write', { limits: { writesPerSecond: 5, holder } });
  const [ann, annAgain, bob] = [await connect('ann'), await connect('ann'), await connect()];
  const lease = await ann.lease(600, { keepAlive: false });
  const began = performance.now();
  const outcomes = await times(100, (n) => [ann, annAgain][n % 2].increment('n').catch((e) => e));
  const seconds = (performance.now() - began) / 1000;
  const refusals = outcomes.filter((outcome) => outcome instanceof Error);
  const counted = outcomes.length - refusals.length;
  assert.ok(counted >= 5 && counted <= 5 + 5 * seconds, `${counted} writes in ${seconds} s`);
  for (const { code, message } of refusals)
    assert.match(`${code} ${message}`, /^8 .*writesPerSecond/);
  assert.equal((await ann.get('n')).kvs[0].value, `${counted}`);
  await ann.resumeLease(lease.id, { keepAlive: false });
  await times(5, () => bob.put('k', '', { ttl: 60 }));
  await stores.act('jump', ['s'], 1000);
  await times(5, () => ann.put('k', ''));
});
