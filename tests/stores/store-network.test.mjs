// Seeded tests of a store's clients on a bad network and in a crowded isolate, by HTTP and on the socket.
// A seed determines the calls and the faults, but not their timing. `KVORUM_SEED` runs one.

import assert from 'node:assert/strict';
import { isDeepStrictEqual } from 'node:util';

import { seededRandom } from '../../worker/package/client/time.js';
import { startRooms, view } from '../lib/rooms.mjs';
import { LONG, scene } from '../lib/scene.mjs';
import { seeds } from '../lib/seeds.mjs';
import { clientClock } from '../lib/store_clients.mjs';
import { sleep, until } from '../lib/until.mjs';

const SEEDS = seeds(4);
const ALL = { prefix: true };
const KEYS = [...'abcdefgh'].map((letter) => `k/${letter}`);
const CLIENTS = { ann: { interactive: true }, bob: {}, eve: {}, hal: { socket: false } };
/** A counter is set to multiples of this, so a sum shows which put it has followed. */
const BASE = 10_000;
const OUTAGE_MS = 180_000;
/** A watch pauses for up to 30 s after a refusal. */
const RESUME_MS = 60_000;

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

/** Makes a write. Each value names its user and its place among the client's writes. */
function write({ name, user, etcd, writes }, pick) {
  const [key, other, counter] = [pick(...KEYS), pick(...KEYS), `count/${name}`];
  const [value, base] = [`${user} ${writes.length}`, BASE * (writes.length + 1)];
  const then = [{ put: [key, value] }];
  const raw = async () => {
    const { header } = await etcd.call('kv/put', { key: btoa(key), value: btoa(value) });
    return { revision: Number(header.revision) };
  };
  const put = (call, compares) => ({ call, value, changes: [key], compares });
  const kinds = {
    put: put(() => etcd.put(key, value)),
    ttl: put(() => etcd.put(key, value, { ttl: 86_400 })),
    inner: put(() => etcd.namespace('k/').put(key.slice(2), value)),
    raw: put(raw),
    txn: put(() => etcd.txn({ if: [{ key: other, version: 0 }], then, else: then }), [other]),
    stm: { call: () => etcd.stm((tx) => tx.get(other).then(() => tx.put(key, value))), value },
    shout: { call: () => etcd.put(key, '!'), changes: [key] },
    delete: { call: () => etcd.delete(key), changes: [key] },
    clear: { call: () => etcd.delete(KEYS[0], { rangeEnd: KEYS[3] }), changes: KEYS.slice(0, 3) },
    reset: { call: () => etcd.put(counter, `${base}`), base },
    increment: { call: () => etcd.increment(counter) },
    take: { call: () => etcd.take(counter), base: 0 },
  };
  const kind = pick('put', 'increment', ...Object.keys(kinds));
  const made = { kind, ...kinds[kind] };
  writes.push(
    made.call().then(
      (answer) => ({ ...made, answer }),
      (error) => ({ ...made, error }),
    ),
  );
}

const affects = (one, { changes = [], compares = [] }) =>
  [...changes, ...compares].some((key) => one.changes?.includes(key));

function checkOrder({ name, options }, outcomes) {
  const applied = outcomes.filter(({ answer }) => answer?.revision);
  for (const [index, later] of applied.entries()) {
    for (const earlier of applied.slice(0, index)) {
      if (options.socket === false && !affects(earlier, later) && !affects(later, earlier))
        continue;
      const isInOrder = earlier.answer.revision <= later.answer.revision;
      assert.ok(isInOrder, `${name}: ${later.kind} has overtaken ${earlier.kind}`);
    }
  }
}

function checkEffects({ name, options }, outcomes, history) {
  for (const { kind, value, answer, error } of outcomes) {
    assert.doesNotMatch(`${error}`, /another user/);
    if (error && options.interactive && kind !== 'stm')
      assert.match(error.message, /no shouting|user has changed|answer was lost/);
    if (error && kind !== 'stm' && options.socket !== false)
      assert.equal(error.notApplied, !/may have been applied/.test(error), `${error}`);
    if (!value) continue;
    const events = history.filter((event) => event.value === value);
    const counts = !error ? [1] : error.notApplied ? [0] : [0, 1];
    assert.ok(counts.includes(events.length), `${name}: ${value} ${events.length} times: ${error}`);
    if (answer) assert.equal(events[0].modRevision, answer.revision);
  }
}

/** Checks a client's own counter, as far as its outcomes are known. */
function checkCounter({ name, options }, outcomes) {
  let [start, sums] = [0, []];
  for (const { kind, base, answer, error } of outcomes) {
    if ((base === undefined && kind !== 'increment') || error?.notApplied) continue;
    // By HTTP, such a write may still arrive at any time.
    if (error && options.socket === false) return;
    if (error) start = undefined;
    else if (kind === 'increment') sums.push(answer);
    if (error || base === undefined) continue;
    if (start !== undefined) {
      const expected = sums.map((_, index) => start + index + 1);
      assert.deepEqual(new Set(sums), new Set(expected), `the sums of ${name}`);
      if (kind === 'take') assert.equal(Number(answer ?? 0), start + sums.length, name);
    }
    [start, sums] = [base, []];
  }
}

for (const seed of SEEDS) {
  scene(`writes keep their order and apply once on a bad network, seed ${seed}`, async (stage) => {
    const { stores, page } = await startRooms(stage);
    const jump = await clientClock(stores);
    const [pick, jitter] = [chooser(seed), chooser(-seed)];
    const room = `${seed % 3 ? 'ruled' : 'plain'} and reacting`;
    const [clients, vars] = [[], { AHEAD_MS: 0 }];
    for (const [name, options] of Object.entries(CLIENTS)) {
      const client = { name, options, user: `@${name}`, writes: [] };
      const ttl = name === 'eve' ? 3 : 100;
      const token = async () => {
        const { user } = client;
        const signed = await stores.token(room, 'write', { ttl, claims: { user } });
        // A token from just before a change would open a socket as the last user.
        return user === client.user ? signed : token();
      };
      const delay = () => jitter(15, 30, 90);
      const { etcd, network } = await page(room, { ...options, token, delay });
      const views = [{}, { optimistic: true }, { optimistic: true, last: 2 }].map((shown) => ({
        ...shown,
        ...view(etcd, 'k/', { ...ALL, ...shown }),
      }));
      const events = collect(etcd.watch('k/', { ...ALL, revision: 1 }));
      clients.push(Object.assign(client, { etcd, token, network, views, events }));
    }
    const settled = () => Promise.all(clients.map(({ writes }) => Promise.all(writes)));
    const writeSome = async (count) => {
      for (let made = 0; made < count; made += 1) {
        const client = pick(...clients);
        for (let burst = pick(1, 1, 1, 5); burst > 0; burst -= 1) write(client, pick);
        await sleep(pick(0, 0, 40));
      }
    };
    /** Three minutes without a network, which begin with writes into dead connections. */
    const outage = async (meanwhile) => {
      for (const { network } of clients) network.stall(pick('up', 'down'));
      await writeSome(10);
      for (const { network } of clients) Object.assign(network, { isDown: true }).cut();
      await writeSome(20);
      await stores.act('jump', room, jump(OUTAGE_MS));
      vars.AHEAD_MS += OUTAGE_MS;
      await sleep(1500);
      await meanwhile();
      await sleep(100);
      for (const { network } of clients) network.isDown = false;
      await settled();
      for (const { etcd } of clients) await until('a read', () => etcd.get('k'));
    };
    /** The store waits for memory, while writes that must keep their order go on arriving. */
    const crowd = async () => {
      await settled();
      const crowded = stores.act('crowd', room, pick(500, 900));
      for (let made = 0; made < 40; made += 1, await sleep(pick(3, 7)))
        write(clients[made % 2], pick);
      await crowded;
    };
    const faults = [
      crowd,
      () => stores.client(room).put('wait/1', '1000').then(crowd),
      ({ network }) => void sleep(pick(100, 900)).then(network.stall(pick('up', 'down'))),
      () => settled().then(() => stores.act('doze', room)),
      ({ network }) => network.cut(),
      () => stores.act('crash', room),
      ({ network }) => {
        sleep(1000).then(network.stall('up'));
        sleep(100).then(() => network.cut('client'));
      },
      () => outage(() => writeSome(10)),
      () => outage(() => clients.forEach((client) => (client.user += '+'))),
      (client) => {
        client.user += '+';
        stores.kvorum.setUser(client.etcd, { token: client.token });
      },
      ({ network }) => network.cut('client'),
      () => stores.deploy({ vars }),
    ];
    const plan = [...faults, ...Array.from({ length: LONG ? 30 : 1 }, () => pick(...faults))];
    for (const fault of plan) {
      await writeSome(25);
      await fault(pick(...clients));
    }
    const outcomes = await settled();
    const admin = await stores.connect(room);
    await admin.put('k/z', 'end');
    const history = collect(admin.watch('k/', { ...ALL, revision: 1 }));
    const hasEnded = (list) => list.some(({ value }) => value === 'end');
    for (const [index, client] of clients.entries()) {
      await until('the last event', () => hasEnded(history) && hasEnded(client.events), RESUME_MS);
      await until('the same events', () => isDeepStrictEqual(client.events, history));
      for (const check of [checkOrder, checkEffects, checkCounter])
        check(client, outcomes[index], history);
      for (const { live, last = Infinity } of client.views)
        await until(
          `the views of ${client.name}`,
          async () => isDeepStrictEqual(live.value, (await admin.get('k/', ALL)).kvs.slice(-last)),
          RESUME_MS,
        );
      const applied = outcomes[index].filter(({ error }) => !error).length;
      console.log(`${client.name}: ${applied} of ${outcomes[index].length} writes have succeeded`);
      assert.ok(applied > outcomes[index].length / 5);
    }
    // With receipts, only a kill in the midst of a write loses its answer.
    const lost = outcomes.flat().filter(({ error }) => /answer was lost/.test(error));
    assert.ok(lost.length <= plan.length / 2);
  });
}
