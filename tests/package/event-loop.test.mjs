// Members on the caller's thread share its event loop: polling does not stop that loop, and a pending
// call keeps it alive.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import {
  MAX_STREAK,
  MIN_STREAK,
  yieldingMicrotasks,
} from '../../worker/package/host/microtasks.js';
import { timedOut } from '../lib/timeouts.mjs';
import { PATIENCE_MS } from '../lib/until.mjs';
import { kvorum, project } from './installed.mjs';

// More than one streak, because the first call may be answered by an event that was queued earlier.
const CALLS = 4 * MAX_STREAK;

const STARTS = {
  'open()': () => kvorum.open(),
  'open() with a seed': () => kvorum.open({ seed: 1 }),
  'open() with three members': () => kvorum.open({ members: 3, threads: false }),
  'open() with a clock': () => kvorum.open({ clock: new kvorum.Clock() }),
  'cluster()': () => kvorum.cluster({ members: 1 }),
};

for (const [name, start] of Object.entries(STARTS)) {
  test(`other events run during a loop of reads from ${name}`, async (t) => {
    const etcd = await start();
    t.after(() => etcd.close());
    const client = etcd.client ?? etcd;
    for (let round = 0; round < 3; round += 1) {
      let hasRun = false;
      setImmediate(() => (hasRun = true));
      for (let read = 0; read < CALLS; read += 1) await client.get('key', { serializable: true });
      assert.ok(hasRun);
    }
  });
}

test('other events run while a loop asks for the leader, even if there is none', async (t) => {
  const etcd = await kvorum.cluster();
  t.after(() => etcd.close());
  for (const prepare of [() => etcd.member('leader'), () => etcd.loseMajority()]) {
    await prepare();
    let hasRun = false;
    setImmediate(() => (hasRun = true));
    for (let call = 0; call < CALLS; call += 1) await etcd.member('leader').catch(() => {});
    assert.ok(hasRun);
  }
});

test('a process waits for the call of a client that is cut off', async () => {
  const printed = await project.run(`
    import { cluster } from 'kvorum/testing';
    const etcd = await cluster();
    await etcd.cutClient(etcd.client);
    await etcd.client.get('key', { signal: AbortSignal.timeout(200) }).catch(() => console.log('ended'));`);
  assert.equal(printed.trim(), 'ended');
});

test('a key expires while a loop reads it', async (t) => {
  const etcd = await kvorum.open();
  t.after(() => etcd.close());
  await etcd.put('key', 'value', { ttl: 2 });
  // No timer could end the loop of a test that fails.
  const giveUpAt = Date.now() + PATIENCE_MS;
  while ((await etcd.get('key')).kvs.length > 0)
    if (Date.now() > giveUpAt) throw timedOut('the key has stayed');
});

test('slow microtasks give way to an event sooner than fast ones', async () => {
  const streakOf = async (eachMs) => {
    let [count, hasYielded] = [0, false];
    const queue = yieldingMicrotasks({
      now: () => count * eachMs,
      soon: () => (hasYielded = true),
    });
    while (!hasYielded && count <= MAX_STREAK) await queue(() => (count += 1));
    return count;
  };
  assert.deepEqual([await streakOf(0), await streakOf(20)], [MAX_STREAK, MIN_STREAK]);
});
