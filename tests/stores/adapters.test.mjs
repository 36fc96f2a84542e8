// The adapters with more keys than a store takes in one request, and with several stores.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { createStorage } from 'unstorage';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

/** More than one request may delete. */
const MANY = 25_100;
/** No window of this length ends during a test. */
const CENTURY_MS = 100 * 365 * 86_400_000;

async function start(stage) {
  const stores = await Stores.start(stage);
  const load = (name) =>
    import(
      pathToFileURL(join(stores.project.dir, `node_modules/kvorum/joined/adapters/${name}.js`))
    );
  const adapters = await Promise.all(['better-auth', 'rate-limit', 'unstorage'].map(load));
  return Object.assign({ stores }, ...adapters);
}

const numbers = (length) => Array.from({ length }, (_, index) => index);
const countOf = async (etcd, prefix) =>
  (await etcd.get(prefix, { prefix: true, countOnly: true })).count;

async function fill(etcd, prefix) {
  for (let from = 0; from < MANY; from += 10_000) {
    const txn = (group) => ({
      txn: { then: numbers(100).map((n) => ({ put: [`${prefix}${from + 100 * group + n}`, ''] })) },
    });
    const groups = numbers(Math.min(10_000, MANY - from) / 100);
    for (let at = 0; at < groups.length; at += 20)
      await etcd.txn({ then: groups.slice(at, at + 20).map(txn) });
  }
}

scene('getKeys, clear and resetAll take any number of keys', async (stage) => {
  const { stores, driver, rateLimitStore } = await start(stage);
  const etcd = await stores.connect('a');
  const neighbours = ['storage', 'storage0', `rate/${CENTURY_MS}0/0/a`, 'rate/1/0/a'];
  for (const key of neighbours) await etcd.put(key, '');
  await fill(etcd, 'storage/');
  await assert.rejects(etcd.delete('storage/', { prefix: true }), /keys at once/);

  // A compaction comes between any two pages.
  const compacting = stores.kvorum.connect(`${stores.url}/kv`, {
    token: await stores.token('a'),
    async fetch(url, init) {
      const response = await fetch(url, init);
      const isLaterPage = url.endsWith('/range') && JSON.parse(init.body).revision;
      if (isLaterPage && response.ok) await etcd.compact((await etcd.put('storage', '')).revision);
      return response;
    },
  });
  stage.ends({ end: () => compacting.close() });
  const storage = createStorage({ driver: driver(compacting) });
  const keys = await storage.getKeys();
  assert.deepEqual([keys.length, new Set(keys).size], [MANY, MANY]);
  await storage.clear();

  await fill(etcd, `rate/${CENTURY_MS}/0/`);
  const limiter = rateLimitStore(etcd, { prefix: 'rate/' });
  limiter.init({ windowMs: CENTURY_MS });
  await limiter.resetAll();
  const { kvs } = await etcd.get('', { prefix: true, limit: 10 });
  assert.deepEqual(
    kvs.map(({ key }) => key),
    neighbours.sort(),
  );
});

scene('getItems and setItems have only a few requests under way', async (stage) => {
  const { stores, driver } = await start(stage);
  let [now, most] = [0, 0];
  const etcd = stores.kvorum.connect(`${stores.url}/kv`, {
    token: await stores.token('a'),
    fetch(...args) {
      most = Math.max(most, (now += 1));
      return fetch(...args).finally(() => (now -= 1));
    },
  });
  stage.ends({ end: () => etcd.close() });
  const storage = createStorage().mount('kv', driver(etcd));
  const large = numbers(8).map((n) => ({ key: `kv:large:${n}`, value: 'x'.repeat(1_000_000) }));
  await storage.setItems(large);
  assert.equal(most, 1);
  const items = numbers(100).map((n) => ({ key: `kv:a:${n}`, value: { n } }));
  await storage.setItems(items, { ttl: 600 });
  assert.deepEqual(await storage.getItems([...items.map(({ key }) => key), 'kv:none']), [
    ...items,
    { key: 'kv:none', value: null },
  ]);
  assert.equal(most, 32);
  assert.ok((await etcd.get('storage/a/99')).kvs[0].lease);
});

scene('each adapter spreads its keys over several stores', async (stage) => {
  const { stores, driver, rateLimitStore, secondaryStorage } = await start(stage);
  const clients = await Promise.all(numbers(3).map((index) => stores.connect(`part-${index}`)));
  const spread = [(index) => clients[index], { stores: 3 }];
  const counts = (prefix) => Promise.all(clients.map((etcd) => countOf(etcd, prefix)));
  const names = numbers(60).map((n) => `user${n}`);
  // Stored keys are found by their hash, so these numbers must never change.
  const shares = [26, 16, 18];

  const auth = secondaryStorage(...spread);
  await Promise.all(names.map((name) => auth.set(name, name, 600)));
  assert.deepEqual(await counts('auth/'), shares);
  assert.deepEqual(await Promise.all(names.map(secondaryStorage(...spread).get)), names);
  assert.deepEqual(await Promise.all(names.map(auth.getAndDelete)), names);
  // Each store has recorded the number of stores.
  assert.deepEqual(await counts('auth/'), [1, 1, 1]);
  await assert.rejects(secondaryStorage(spread[0], { stores: 2 }).get('user1'), /spread over 3/);
  assert.equal(await secondaryStorage(spread[0], { stores: 2, prefix: 'b/' }).get('user1'), null);

  const limiter = rateLimitStore(spread[0], { ...spread[1], prefix: 'rate/' });
  limiter.init({ windowMs: CENTURY_MS });
  const hit = async (name) => (await limiter.increment(name)).totalHits;
  await Promise.all([...names, ...names].map(hit));
  await Promise.all(names.map(limiter.decrement));
  for (const name of names) assert.equal((await limiter.get(name)).totalHits, 1);
  assert.deepEqual(await counts('rate/'), shares);
  await limiter.resetAll();
  assert.deepEqual(await counts('rate/'), [0, 0, 0]);

  const storage = createStorage({ driver: driver(...spread) });
  const events = [];
  await storage.watch((event) => events.push(event));
  await storage.setItems(names.map((key) => ({ key, value: key })));
  assert.deepEqual(await counts('storage/'), shares);
  assert.deepEqual((await storage.getKeys()).sort(), names.toSorted());
  assert.equal(await storage.getItem('user7'), 'user7');
  await storage.clear();
  await until('all events', () => events.length === 2 * names.length);
  await storage.dispose();

  for (const number of [0, 257, 1.5, '3'])
    assert.throws(() => driver(spread[0], { stores: number }), /from 1 to 256/);
  assert.equal(driver(spread[0], { stores: 256 }).getInstance(), clients[0]);
  assert.throws(() => driver(clients[0], { stores: 3 }), /takes a function/);
  assert.throws(() => driver(spread[0]), /With the option stores/);
});

scene('limiters share counters only with the same prefix', async (stage) => {
  const { stores, rateLimitStore } = await start(stage);
  const etcd = await stores.connect('a');
  const limiter = (limit, options) => {
    const store = rateLimitStore(etcd, options);
    store.init({ windowMs: CENTURY_MS, limit });
    return store;
  };
  const hit = async (...args) => (await limiter(...args).increment('ann')).totalHits;
  for (const options of [undefined, {}, { prefix: undefined }, { prefix: '' }])
    assert.throws(() => limiter(10, options), /give each rate limiter a prefix/);
  const [search, login] = [{ prefix: 'search/' }, { prefix: 'login/' }];
  for (const count of [1, 2])
    for (const options of [search, login]) assert.equal(await hit(10, options), count);
  assert.notEqual(limiter(10, search).prefix, limiter(10, login).prefix);
  await limiter(10, search).resetAll();
  assert.deepEqual([await hit(10, search), await hit(() => 100, login)], [1, 3]);
  assert.equal((await etcd.get(`login/${CENTURY_MS}/0/ann`)).kvs[0].value, '3');

  const lenient = limiter(2, search);
  assert.throws(() => lenient.init({ windowMs: 1000, passOnStoreError: true }));
  assert.ok((await lenient.increment('ann')).totalHits > 2);

  const shared = limiter(100, search);
  assert.throws(() => shared.init({ windowMs: 1000 }), /of their own/);
  await assert.rejects(shared.increment('ann'), /of their own/);
});
