// A store whose calls wait for memory, and one that imports many keys by itself.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { useTimers } from '../../worker/package/client/time.js';
import { MemoryQueue } from '../../worker/package/cloudflare/store/memory-queue.js';
import { Steps } from '../../worker/package/cloudflare/store/steps.js';
import { rawChannel } from '../lib/raw_channel.mjs';
import { startRooms } from '../lib/rooms.mjs';
import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';

test('waiting calls go on in their order, and each is refused at its own time', async (t) => {
  t.mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  const real = { now: () => performance.now(), setTimeout, clearTimeout };
  useTimers(real);
  const [queue, ends] = [new MemoryQueue(10_000, 'calls'), []];
  let isFree = false;
  const enter = (name) =>
    queue
      .enter(() => isFree)
      .then(
        () => ends.push(name),
        ({ kind }) => ends.push(`${name}: ${kind}`),
      );
  const advance = (ms) => {
    for (let passed = 0; passed < ms; passed += 5) t.mock.timers.tick(5);
  };
  const calls = [enter('a')];
  advance(9995);
  calls.push(enter('b'));
  advance(9000);
  isFree = true;
  calls.push(enter('c'));
  advance(10);
  await Promise.all(calls);
  t.mock.timers.reset();
  useTimers({ ...real, setTimeout, clearTimeout });
  assert.deepEqual(ends, ['a: Overloaded', 'b', 'c']);
});

test('the work of ownStore counts as long, but never waits for an alarm', async () => {
  const [planned, seen] = [[], { isLong: false, pauses: 0, steps: 0 }];
  const steps = new Steps(
    { soon: (step) => planned.push(step) },
    { mayRun: () => true, hasOwnCall: false },
    { review: (isLong) => (seen.isLong = isLong), paused: () => (seen.pauses += 1) },
  );
  for (let call = 0; call < 300; call += 1) {
    steps.onOwnCall();
    // A sync needs no timer, which the caller may be holding back.
    await new Promise((resolve) => steps.clock.soon(resolve, 'sync'));
    steps.run(() => (seen.steps += 1));
    planned.pop()();
  }
  await sleep(0);
  assert.deepEqual(seen, { isLong: true, pauses: 0, steps: 300 });
});

scene('a page that leaves while its writes wait for memory loses none', async (stage) => {
  const { stores } = await startRooms(stage);
  const channel = await rawChannel(stage, stores, 'a', { route: 'one' });
  const crowded = stores.act('crowd', 'a', 900);
  await sleep(100);
  for (let count = 1; count <= 10; count += 1, await sleep(3))
    channel.request('/v3/kv/put', { key: btoa('k'), value: btoa(`${count}`) });
  channel.close();
  await crowded;
  const read = async () => (await stores.client('a').get('k')).kvs[0];
  await until('all puts', async () => (await read())?.version === 10);
  assert.equal((await read()).value, '10');
});

scene('ownStore writes in a blocked section while other calls wait for memory', async (stage) => {
  const { stores } = await startRooms(stage);
  const etcd = stores.client('a');
  await etcd.put('k', '');
  const crowded = stores.act('crowd', 'a', 900);
  await sleep(100);
  const waiting = etcd.put('k', 'waiting');
  await sleep(50);
  await Promise.all([stores.act('object', 'a', 'putBlocking', 300), waiting, crowded]);
  assert.equal((await etcd.get('own')).kvs[0].version, 300);
});

scene('a long import through ownStore piles up no blocked sections', async (stage) => {
  const { stores } = await startRooms(stage);
  // The meter of this Worker also fails the test if the wasm memory or the work of one event grows too much.
  for (const [count, bytes] of [
    [400, 10_000],
    [600, 100_000],
  ])
    assert.ok((await stores.act('object', `${bytes}`, 'import', count, bytes)) <= 10);
});
