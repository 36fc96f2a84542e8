// Stores and clusters on a platform that repeats calls, refuses them, and withholds a socket's close.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { seededRandom } from '../../worker/package/client/time.js';
import { Peers } from '../lib/peers.mjs';
import { rawChannel } from '../lib/raw_channel.mjs';
import { scene } from '../lib/scene.mjs';
import { seeds } from '../lib/seeds.mjs';
import { connectTo } from '../lib/store_clients.mjs';
import { Stores, WebSocket } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

const LONG = { long: true };
const LATE = { repeated: 0.5 };

const source = (name) => readFile(new URL(name, import.meta.url), 'utf8');

async function start(stage) {
  const main = await source('unreliable-worker.js');
  return Stores.start(stage, {
    main: main.replace('../../worker/package/', './node_modules/kvorum/'),
    files: {
      'store-worker.js': await source('store-worker.js'),
      'unreliable.js': await source('unreliable.js'),
    },
  });
}

/** Plays overlapping requests. Checks the order of their writes, and returns those that failed. */
async function playWrites(stores, seed, shares, meanwhile) {
  const name = crypto.randomUUID();
  const etcd = stores.client(name);
  await stores.act('begin', name, seed, shares);
  const requests = async () => {
    for (let round = 0; round < 3; round += 1) await stores.act('burst', name, 8);
  };
  await Promise.all([requests(), requests(), requests(), meanwhile?.(name)]);
  const history = await stores.act('history', name);

  const revisions = history.flatMap(({ revision }) => revision ?? []);
  const ascending = (numbers) => [...new Set(numbers)].sort((one, other) => one - other);
  assert.deepEqual([...new Set(revisions)], ascending(revisions), `seed ${seed}`);
  const applied = [];
  for (let revision = (await etcd.get('k')).revision; revision > 1; revision -= 1)
    applied.unshift(...(await etcd.get('k', { revision })).kvs.map(({ value }) => Number(value)));
  assert.deepEqual(applied, ascending(applied), `seed ${seed}`);
  for (const [number, { kind, revision, notApplied }] of history.entries()) {
    if (kind === 'put' && (revision || notApplied))
      assert.equal(applied.includes(number), !notApplied, `seed ${seed}, write ${number}`);
  }
  return history.filter(({ message }) => message);
}

scene("a Worker's writes apply in the order of their calls, and at most once", async (stage) => {
  const stores = await start(stage);
  for (const seed of seeds(10)) {
    assert.deepEqual(await playWrites(stores, seed, {}), []);
    assert.deepEqual(await playWrites(stores, seed, { repeated: 0.3 }), []);
    const shares = { repeated: 0.2, overloaded: 0.05, capped: 0.05, lost: 0.05, unanswered: 0.05 };
    const failed = await playWrites(stores, seed, shares, async (name) => {
      await until('a write', async () => (await stores.client(name).get('k')).revision > 5);
      await stores.act('crash', name);
    });
    for (const { message, notApplied } of failed)
      if (/(overloaded.*too long|spending cap.*Objects).$/.test(message))
        assert.ok(notApplied, message);
  }
});

scene('a deletion and a restore of the store keep their places among the writes', async (stage) => {
  const stores = await start(stage);
  await stores.client('source').put('restored', '');
  const keysAfter = async (...calls) => {
    assert.deepEqual(await stores.act('calls', 'a', calls), [null, null, null]);
    return (await stores.client('a').get('', { prefix: true })).kvs.map(({ key }) => key);
  };
  const put = (fate, key) => [fate, 'put', key, ''];
  assert.deepEqual(await keysAfter(put(LATE, 'a'), [null, 'destroy'], put(null, 'b')), ['b']);
  assert.deepEqual(await keysAfter(put(null, 'c'), [LATE, 'destroy'], put(null, 'd')), ['d']);
  const restore = [null, 'restore'];
  assert.deepEqual(await keysAfter(put(LATE, 'e'), restore, put(null, 'f')), ['f', 'restored']);
});

scene(
  'a call that never arrives holds no later one back for good',
  async (stage) => {
    const stores = await start(stage);
    await stores.client('source').put('restored', '');
    const calls = ['hung', null, null].map((fate, index) => [fate, 'put', 'k', `${index}`]);
    assert.deepEqual(await stores.act('calls', 'a', calls), ['hung', null, null]);
    assert.equal((await stores.client('a').get('k')).kvs[0].value, '2');
  },
  LONG,
);

scene(
  "the writes before a socket's close are applied, although they wait for the clock",
  async (stage) => {
    const stores = await start(stage);
    const channel = await rawChannel(stage, stores, 'a');
    for (let ID = 1; ID <= 7; ID += 1) channel.request('/v3/lease/grant', { ID, TTL: 600 });
    channel.request('/v3/kv/put', { key: btoa('k'), lease: 7 });
    channel.close();
    await until('the put', async () => (await stores.client('a').get('k')).count);
  },
);

scene(
  'an overloaded cluster keeps reads and interactive writes waiting',
  async (stage) => {
    const peers = await Peers.start(stage, {}, { 'unreliable.js': await source('unreliable.js') });
    const { main, files } = peers.workerd.options;
    const refusing = `
    import worker from 'tested.js';
    import { unreliable } from 'unreliable.js';
    export { Member } from 'tested.js';
    let calls = 0;
    const fateOf = () => (calls++ % 5 < 3 ? 'overloaded' : undefined);
    export default { fetch: (request, env) => worker.fetch(request, { ...env, MEMBER: unreliable(env.MEMBER, fateOf) }) };`;
    await peers.workerd.deploy({ main: refusing, files: { ...files, 'tested.js': main } });
    await until('a leader', () => peers.call('kv/range', { key: 'AA==' }));
    const etcd = connectTo(stage, peers.kvorum, peers.url, {
      token: peers.token,
      interactive: true,
      socket: false,
    });
    assert.equal((await etcd.get('k')).count, 0);
    await etcd.put('k', '');
  },
  LONG,
);

for (const route of ['socket', 'http'])
  scene(`overload is a pause for an interactive client, by ${route}`, async (stage) => {
    const stores = await start(stage);
    const { WebSocket: before } = globalThis;
    globalThis.WebSocket = WebSocket;
    stage.ends({ end: () => (globalThis.WebSocket = before) });
    for (const seed of seeds(5)) {
      const random = seededRandom(`${seed}`);
      const name = `room ${seed}`;
      const options = { interactive: true, token: await stores.token(name, 'write') };
      const etcd = connectTo(stage, stores.kvorum, `${stores.url}/${route}`, options);
      await stores.act('overload', name, true);
      const refusals = (await stores.act('refusals', name)) + 3 + 3 * random();
      const puts = Array.from({ length: 20 }, (_, index) => etcd.put('k', `${index}`));
      const outcomes = Promise.allSettled(puts);
      await until('refusals', async () => (await stores.act('refusals', name)) >= refusals);
      await stores.act('overload', name, false);
      assert.deepEqual(
        (await outcomes).map(({ value, reason }) => value?.revision ?? reason.message),
        puts.map((_, index) => index + 2),
      );
    }
  });

scene(
  'an object whose sockets have ended without an event finds its peers again',
  async (stage) => {
    const files = {
      'unreliable.js': await source('unreliable.js'),
      'silence.js': `import { silencer } from 'unreliable.js'; globalThis.silence = silencer();`,
    };
    const peers = await Peers.start(stage, {}, files);
    const guest = await peers.guest('ann');
    for (const seed of seeds(4)) {
      const member = `${1 + Math.floor(3 * seededRandom(`${seed}`)())}`;
      await peers.order('silence', member);
      const put = () => peers.call('kv/put', { key: btoa('k') }, member);
      await until(`a put at object ${member}`, put, 60_000);
      await until('a put of the guest', () => guest.put('k', ''), 60_000);
    }
  },
);
