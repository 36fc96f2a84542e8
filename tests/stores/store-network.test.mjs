// Seeded tests of the one socket, with clients on a bad network. A seed determines the calls and the
// faults, but not their timing. `KVORUM_SEED` runs one.

import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';

import { seededRandom } from '../../worker/package/client/time.js';
import { startRooms, view } from '../lib/rooms.mjs';
import { LONG, scene } from '../lib/scene.mjs';
import { seeds } from '../lib/seeds.mjs';
import { sleep, until } from '../lib/until.mjs';

const SEEDS = seeds(4);
const ALL = { prefix: true };

function chooser(seed) {
  const random = seededRandom(`${seed}`);
  return (...items) => items[Math.floor(random() * items.length)];
}

function collect(watch) {
  const events = [];
  (async () => {
    for await (const event of watch) events.push(event);
  })().catch((error) => events.push(error));
  return events;
}

/** Makes a write. Each value names its client and its place among that client's writes. */
function write({ name, etcd, writes }, pick) {
  const [key, value] = [`k/${pick(...'abcdefghijklmnop')}`, `${name} ${writes.length}`];
  const calls = {
    put: () => etcd.put(key, value),
    ttl: () => etcd.put(key, value, { ttl: 600 }),
    txn: () => etcd.txn({ then: [{ put: [key, value] }] }),
    shout: () => etcd.put(key, '!'),
    delete: () => etcd.delete(key),
    increment: () => etcd.increment(`count/${name}`),
  };
  const kind = pick('put', 'put', ...Object.keys(calls));
  writes.push(
    calls[kind]().then(
      (answer) => ({ kind, key, value, answer }),
      (error) => ({ kind, error }),
    ),
  );
}

function checkWrites(name, outcomes, history) {
  const places = history
    .filter(({ value }) => value.startsWith(name))
    .map(({ value }) => Number(value.split(' ')[1]));
  assert.deepEqual(
    places,
    [...new Set(places)].sort((a, b) => a - b),
    'in order, and once',
  );
  let [least, most] = [0, 0];
  for (const { kind, key, value, answer, error } of outcomes) {
    if (error) {
      assert.match(error.message, /may have been applied|no shouting/);
      if (kind === 'increment') most += 1;
    } else if (kind === 'increment') {
      assert.ok(
        answer > least && answer <= most + 1,
        `${name} has counted ${answer} after ${least}`,
      );
      least = most = answer;
    } else if (answer.deleted !== 0) {
      const event = history.find(({ modRevision }) => modRevision === answer.revision);
      assert.deepEqual(
        [event?.key, event?.value],
        [key, { delete: '', shout: '!' }[kind] ?? value],
      );
    }
  }
}

for (const seed of SEEDS) {
  scene(`writes keep their order and apply once on a bad network, seed ${seed}`, async (stage) => {
    const { stores, page } = await startRooms(stage);
    const [pick, jitter, room] = [chooser(seed), chooser(-seed), seed % 2 ? 'ruled' : 'plain'];
    const clients = [];
    for (const name of ['ann', 'bob', 'eve']) {
      const token = () => stores.token(room, 'write', { ttl: name === 'eve' ? 3 : 600 });
      const { etcd, network } = await page(room, { token, delay: () => jitter(15, 30, 90) });
      const views = [{}, { optimistic: true }, { optimistic: true, last: 2 }].map((options) => ({
        ...options,
        ...view(etcd, 'k/', { ...ALL, ...options }),
      }));
      clients.push({
        name,
        etcd,
        network,
        views,
        writes: [],
        events: collect(etcd.watch('k/', { ...ALL, revision: 1 })),
      });
    }
    const settled = () => Promise.all(clients.map(({ writes }) => Promise.all(writes)));
    const faults = [
      ({ network }) => network.cut(),
      ({ network }) => void sleep(pick(100, 900)).then(network.stall(pick('up', 'down'))),
      () => stores.act('crash', room),
      ({ network }) => {
        sleep(1000).then(network.stall('up'));
        sleep(100).then(() => network.cut('client'));
      },
      () => settled().then(() => stores.act('doze', room)),
      ({ network }) => network.cut('client'),
      () => stores.deploy(),
    ];
    const plan = [...faults, ...Array.from({ length: LONG ? 30 : 1 }, () => pick(...faults))];
    for (const fault of plan) {
      for (let count = 0; count < 40; count += 1) {
        write(pick(...clients), pick);
        await sleep(pick(0, 0, 40));
      }
      await fault(pick(...clients));
    }
    const outcomes = await settled();
    const admin = await stores.connect(room);
    await admin.put('k/a', 'end');
    const history = collect(admin.watch('k/', { ...ALL, revision: 1 }));
    const { kvs } = await admin.get('k/', ALL);
    for (const [index, { name, events, views }] of clients.entries()) {
      await until('the last event', () =>
        [events, history].every((list) => list.at(-1)?.value === 'end'),
      );
      assert.deepEqual(events, history);
      checkWrites(name, outcomes[index], history);
      for (const { live, last = Infinity } of views)
        await until(`the views of ${name}`, () => isDeepStrictEqual(live.value, kvs.slice(-last)));
    }
    // Only a kill in the midst of a write leaves its outcome open.
    const unknown = outcomes.flat().filter(({ error }) => error?.code === 14);
    console.log(`${unknown.length} of ${outcomes.flat().length} outcomes are unknown`);
    assert.ok(unknown.length <= plan.length / 2, `${unknown[0]?.error}`);
  });
}
