// The adapters with the real libraries in Node: with `open()`, and with `connect()` to etcd.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createRequire } from 'node:module';
import { join } from 'node:path';

import express from 'express';
import { rateLimit } from 'express-rate-limit';
import { createStorage } from 'unstorage';

import { pairOf, times } from '../lib/atomic.mjs';
import { startEtcd } from '../lib/etcd.mjs';
import { scene } from '../lib/scene.mjs';
import { connectTo } from '../lib/store_clients.mjs';
import { until } from '../lib/until.mjs';
import { kvorum, project } from './installed.mjs';

// The tests under workerd import the modules, so these take the copies for `require`.
const require = createRequire(join(project.dir, 'index.js'));
const { secondaryStorage } = require('kvorum/better-auth');
const { rateLimitStore } = require('kvorum/rate-limit');
const { driver } = require('kvorum/unstorage');

/** No window of this length ends during a test. */
const CENTURY_MS = 100 * 365 * 86_400_000;

const hosts = {
  async open(stage) {
    const etcd = await kvorum.open();
    stage.ends({ end: () => etcd.close() });
    return etcd;
  },
  etcd: async (stage) => connectTo(stage, kvorum, (await startEtcd(stage)).url),
};

for (const [host, start] of Object.entries(hosts)) {
  scene(`unstorage keeps and watches items: ${host}`, async (stage) => {
    const etcd = await start(stage);
    const storage = createStorage().mount('kv', driver(etcd));
    const events = [];
    await storage.watch((event, key) => events.push(`${event} ${key}`));
    await storage.setItem('kv:users:ann', { age: 3 }, { ttl: 599.5 });
    await storage.setItemRaw('kv:logo', new Uint8Array([0, 255]));
    for (const key of ['storage/users/bob', 'storage/odd:name', 'outside'])
      await etcd.put(key, '7');
    assert.ok((await pairOf(etcd, 'storage/users/ann')).lease);
    assert.deepEqual(await storage.getItem('kv:users:ann'), { age: 3 });
    assert.deepEqual(await storage.getItemRaw('kv:logo'), new Uint8Array([0, 255]));
    assert.deepEqual(await storage.getKeys('kv:users'), ['kv:users:ann', 'kv:users:bob']);
    assert.equal((await storage.getKeys()).length, 3);
    await storage.removeItem('kv:logo');
    assert.deepEqual(
      [await storage.hasItem('kv:logo'), await storage.getItem('kv:logo')],
      [false, null],
    );
    await storage.clear();
    await until('all events', () => events.length === 6);
    assert.deepEqual(events.slice(2, 4), ['update kv:users:bob', 'remove kv:logo']);
    assert.equal((await etcd.get('', { prefix: true })).count, 1);
    await storage.dispose();
  });

  scene(`express-rate-limit lets exactly its limit pass: ${host}`, async (stage) => {
    const etcd = await start(stage);
    const store = rateLimitStore(etcd, { prefix: 'rate/' });
    const limiter = rateLimit({
      windowMs: CENTURY_MS,
      limit: 20,
      store,
      keyGenerator: () => 'ann',
    });
    const server = express()
      .use(limiter, (_, response) => response.end())
      .listen(0, '127.0.0.1');
    stage.ends({ end: () => server.close().closeAllConnections() });
    await once(server, 'listening');
    const hit = async () => (await fetch(`http://127.0.0.1:${server.address().port}`)).status;
    assert.equal((await times(50, hit)).filter((status) => status === 200).length, 20);
    await store.decrement('ann');
    const other = rateLimitStore(etcd, { prefix: 'rate/' });
    other.init({ windowMs: CENTURY_MS, limit: 20 });
    await other.decrement('ann');
    assert.deepEqual(await store.get('ann'), { totalHits: 49, resetTime: new Date(CENTURY_MS) });
    await limiter.resetKey('ann');
    await store.decrement('ann');
    assert.equal((await times(21, hit)).filter((status) => status === 200).length, 20);
  });

  scene(`Better Auth's storage keeps its times: ${host}`, async (stage) => {
    const etcd = await start(stage);
    const storage = secondaryStorage(etcd, { prefix: 'p/' });
    await storage.set('code', 'a', 600);
    assert.ok((await pairOf(etcd, 'p/code')).lease);
    assert.deepEqual((await times(2, () => storage.getAndDelete('code'))).sort(), ['a', null]);
    await storage.set('session', 'a');
    await storage.set('session', 'expired', 0);
    assert.equal(await storage.get('session'), null);
    assert.deepEqual((await times(2, () => storage.increment('n', 10))).sort(), [1, 2]);
    assert.deepEqual([await storage.get(''), await storage.getAndDelete('')], [null, null]);
    await storage.delete('');
    const path = 'x'.repeat(8000);
    assert.deepEqual([await storage.increment(path, 10), await storage.get(path)], [1, '1']);
    assert.ok((await etcd.get('p/', { prefix: true })).kvs.every(({ key }) => key.length < 100));
    assert.throws(() => secondaryStorage(Promise.resolve(etcd)), /takes a client/);
  });
}
