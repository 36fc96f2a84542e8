// A Worker that keeps one client for all its requests.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { NEWEST_DATE, OLDEST_DATE, Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

const MAIN = `
  import { store } from 'kvorum/cloudflare';
  export { Store } from 'kvorum/cloudflare';
  let etcd;
  const routes = {
    abandon: () => void etcd.increment('visits'),
    visits: async () => (await etcd.get('visits')).kvs[0].value,
    put: () => etcd.put('other', ''),
    delete: () => etcd.delete('other'),
    all: () => Promise.all([1, 2, 3].flatMap(() => [
      etcd.put('k', '1'), etcd.take('k'), etcd.put('k', '2', { ttl: 600 }), etcd.increment('k'),
      etcd.increment('k'), etcd.delete('k'), etcd.increment('k'),
    ])),
  };
  export default {
    async fetch(request, env) {
      etcd ??= store(env.STORES, 'a');
      return Response.json((await routes[request.url.split('/').pop()]?.()) ?? null);
    },
  };`;

scene('writes keep their order, and no request waits for another one', async (stage) => {
  const { url } = await Stores.start(stage, { main: MAIN, date: OLDEST_DATE });
  const ask = async (route) => (await fetch(`${url}/${route}`)).json();
  const results = (await ask('all')).filter(({ revision }) => !revision);
  assert.equal(results.join(''), '1341'.repeat(3));
  for (let round = 0; round < 10; round += 1)
    await Promise.all(['abandon', 'put', 'delete', 'put', 'delete'].map(ask));
  await until('the abandoned increments', async () => (await ask('visits')) === '10');
});

/** The binding of this Worker's client puts the object 200 ms away. */
const workerWithLogin = (entry) => `
  import { env } from 'cloudflare:workers';
  import { store } from '${entry}';
  export { Store } from './node_modules/kvorum/cloudflare/store/store.js';
  Math.random = () => 0.5;
  const calls = { now: 0, most: 0 };
  const delayed = (stub, method) => async (...args) => {
    calls.most = Math.max(calls.most, (calls.now += 1));
    await scheduler.wait(200);
    calls.now -= 1;
    return stub[method](...args);
  };
  const far = {
    idFromName: (name) => env.STORES.idFromName(name),
    get: (id) => new Proxy(env.STORES.get(id), { get: delayed }),
  };
  const kept = store(far, 'a', { user: 'root', password: 'secret' });
  const routes = {
    async users() {
      // Each of these clients needs an ID of its own.
      const call = (path, request) => store(env.STORES, 'a').call(path, request);
      for (const key of ['a', 'b']) await store(env.STORES, 'a').put(key, '');
      await call('auth/user/add', { name: 'root', password: 'secret' });
      await call('auth/role/add', { name: 'root' });
      await call('auth/user/grant', { user: 'root', role: 'root' });
      await call('auth/enable', {});
    },
    leave: () => Promise.race([kept.get('a'), scheduler.wait(320)]),
    async burst() {
      Object.assign(calls, { now: 0, most: 0 });
      await Promise.all([1, 2, 3].map(() => kept.put('a', '')));
      return calls.most;
    },
    read: async () => (await kept.get('a', { signal: AbortSignal.timeout(20_000) })).count,
  };
  export default {
    fetch: async (request) => Response.json((await routes[request.url.split('/').pop()]?.()) ?? null),
  };`;

for (const [entry, date] of [
  ['kvorum/cloudflare', NEWEST_DATE],
  ['./node_modules/kvorum/cloudflare/client.js', '2025-01-01'],
])
  scene(`a client of ${entry} outlives a request that ends during its login`, async (stage) => {
    const { url } = await Stores.start(stage, { main: workerWithLogin(entry), date, clock: false });
    const ask = async (route) => (await fetch(`${url}/${route}`)).json();
    await ask('users');
    await ask('leave');
    assert.deepEqual(await Promise.all([ask('read'), ask('read')]), [1, 1]);
    assert.equal(await ask('burst'), 3, 'a burst stays pipelined');
  });
