// Stores at work: calls, options, many stores, and failures.

import assert from 'node:assert/strict';

import { ctl as kvorumCtl } from '../lib/etcdctl.mjs';
import { LONG, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Stores } from '../lib/stores.mjs';

const valueOf = async (etcd, key) => (await etcd.get(key)).kvs[0]?.value;

scene('a Worker uses a store for each name', async (stage) => {
  const stores = await Stores.start(stage);
  const [a, b] = ['a', 'ä/../ b'].map((name) => stores.client(name));
  await a.put('session/ann', 'here', { ttl: 60 });
  await b.put('session/bob', 'there');
  assert.deepEqual(
    (await a.get('session/', { prefix: true })).kvs.map(({ key }) => key),
    ['session/ann'],
  );
  assert.notEqual((await a.status()).clusterId, (await b.status()).clusterId);
  assert.equal(
    (await b.txn({ if: [{ key: 'x', version: 0 }], then: [{ put: ['x', '1'] }] })).succeeded,
    true,
  );
  assert.deepEqual(await stores.act('watch', 'a', '', 1, { prefix: true, revision: 1 }), [
    'put session/ann',
  ]);
  await Promise.all(Array.from({ length: 8 }, () => stores.act('increment', 'a')));
  assert.equal(await valueOf(a, 'counter'), '8');
  for (const key of ['one', 'two']) await stores.act('keptPut', 'a', key);

  await assert.rejects(a.get('x', { revision: 99 }), { name: 'EtcdError', code: 11 });
  await assert.rejects(a.put('x', 'x'.repeat(2_000_000)), /request is too large/);
  await assert.rejects(a.put('x', 'x'.repeat(4_000_000)), { code: 8 });
  await assert.rejects(a.call('cluster/member/add', { peerURLs: ['http://127.0.0.1:1'] }), {
    name: 'EtcdError',
  });
  for (const name of ['', null, 7, 'x'.repeat(257)])
    await assert.rejects(stores.client(name).get('a'), /the name of a store/);
  assert.match(await (await fetch(`${stores.url}/stub/a`)).text(), /through store\(\)/);
  assert.equal(await valueOf(a, 'counter'), '8');

  const version = async (headers) => (await fetch(`${stores.url}/version`, { headers })).json();
  assert.deepEqual(await version(), await version({ Authorization: await stores.token('a') }));
  const ctl = kvorumCtl.bind(null, stores, '--auth-jwt-token', await stores.token('a'));
  assert.equal(await ctl('get', 'counter'), 'counter\n8\n');
  assert.equal(await ctl('lock', 'l', 'echo', 'locked'), 'locked\n');
  await ctl('snapshot', 'save', `${stage.dir}/a.db`);
});

scene('options come from the Worker or from a subclass', async (stage) => {
  const stores = await Stores.start(stage, { vars: { STORE_HISTORY: 10 } });
  const isCompacted = (etcd) =>
    etcd.get('k', { revision: 2 }).then(
      () => false,
      ({ message }) => /compacted/.test(message),
    );
  const [brief, timed, whole] = ['brief', '{"history":"1s"}', '{"history":"all"}'].map((name) =>
    stores.client(name),
  );
  for (let n = 0; n < 30; n += 1)
    await Promise.all([brief, timed, whole].map((etcd) => etcd.put('k', `${n}`)));
  await until('a compaction by revisions', () => isCompacted(brief));
  await until('a compaction by time', () => isCompacted(timed));
  await until(
    'the last alarm',
    async () => (await stores.act('inspect', '{"history":"1s"}')).alarm === null,
  );
  assert.equal(await isCompacted(whole), false);

  const small = stores.client('{"quotaBytes":100000}');
  await assert.rejects(async () => {
    for (let n = 0; n < 10; n += 1) await small.put('k', 'x'.repeat(30_000));
  }, /database space exceeded/);
  await assert.rejects(stores.client('{"histroy":1}').get('k'), /the nearest one is history/);
  await assert.rejects(stores.act('watch', '{"histroy":1}', 'k', 1), /the nearest one is history/);
  await assert.rejects(stores.client('{"history":"soon"}').get('k'), /history is a time/);
  await assert.rejects(
    stores.client('{"quotaBytes":1e10}').get('k'),
    /quota is a number of bytes up to/,
  );
});

scene('a store with users serves them, also its watches', async (stage) => {
  const stores = await Stores.start(stage);
  const etcd = stores.client('a');
  const root = { user: 'root', password: 'secret' };
  await etcd.call('auth/user/add', { name: 'root', password: 'secret' });
  await etcd.call('auth/user/grant', { user: 'root', role: 'root' });
  await etcd.call('auth/enable');
  await assert.rejects(etcd.put('k', '1'), /user name is empty/);
  await stores.act('asUser', 'a', root, 'put', 'k', '1');
  assert.deepEqual(await stores.act('watch', 'a', 'k', 1, { revision: 1 }, root), ['put k']);
});

scene('one process serves 1,000 stores', async (stage) => {
  const stores = await Stores.start(stage);
  const forAll = async (work) => {
    let next = 0;
    await Promise.all(
      Array.from({ length: 16 }, async () => {
        while (next < 1000) await work(`tenant-${(next += 1)}`);
      }),
    );
  };
  await forAll((name) => stores.client(name).put('name', name));
  if (LONG) {
    await stores.kill();
    await stores.run();
  }
  await forAll(async (name) => assert.equal(await valueOf(stores.client(name), 'name'), name));
});

scene('a kill under load loses no acknowledged write, and a watch misses none', async (stage) => {
  const stores = await Stores.start(stage);
  const etcd = stores.client('a');
  const acknowledged = new Map();
  const watched = [];
  const watch = (await stores.connect('a')).watch('', { prefix: true, revision: 1 });
  (async () => {
    for await (const { modRevision } of watch) watched.push(modRevision);
  })().catch((error) => watched.push(error));
  let [isOver, count] = [false, 0];
  stage.ends({
    end() {
      isOver = true;
    },
  });
  const writers = Array.from({ length: 8 }, async () => {
    while (!isOver) {
      const key = `key-${(count += 1)}`;
      await etcd.put(key, key.padEnd(2000)).then(
        ({ revision }) => acknowledged.set(key, revision),
        () => {},
      );
    }
  });
  for (let round = 0; round < (LONG ? 40 : 4); round += 1) {
    const goal = acknowledged.size + 100;
    await until('more writes', () => acknowledged.size >= goal);
    if (round % 2 === 0) {
      await stores.act('crash', 'a');
    } else {
      await stores.kill();
      await stores.run();
    }
  }
  isOver = true;
  await Promise.all(writers);
  const { kvs, revision } = await etcd.get('', { prefix: true, keysOnly: true });
  const stored = new Map(kvs.map(({ key, modRevision }) => [key, modRevision]));
  assert.deepEqual(
    [...acknowledged].filter(([key, at]) => stored.get(key) !== at),
    [],
  );
  await until('the last event', () => watched.length >= revision - 1);
  assert.deepEqual(
    watched,
    Array.from({ length: revision - 1 }, (_, index) => index + 2),
  );
  watch.close();
});

scene('a long history flows to watchers that read slowly', async (stage) => {
  const stores = await Stores.start(stage);
  const count = 40;
  for (let n = 0; n < count; n += 1) await stores.client('a').put('k', 'x'.repeat(500_000));
  const create = { create_request: { key: btoa('k'), start_revision: 1 } };
  const token = await stores.token('a');
  const socket = await stores.socket(token, 'watch');
  socket.pause();
  socket.send(JSON.stringify(create));
  const response = await stores.post(token, 'watch', create);
  assert.equal(
    response.headers.get('Content-Encoding'),
    'identity',
    'wrangler would compress the stream, and hold it back',
  );
  assert.equal((await stores.act('watch', 'a', 'k', count, { revision: 1 })).length, count);
  await until(
    'both readers to be paused',
    async () =>
      (await stores.act('inspect', 'a')).unread.filter((bytes) => bytes > 2 ** 20).length === 2,
  );
  assert.ok(Math.max(...(await stores.act('inspect', 'a')).unread) < 8 * 2 ** 20);
  socket.resume();
  await until(
    'all events',
    () => socket.heard.flatMap(({ result }) => result.events ?? []).length === count,
  );
  let [rest, events] = ['', 0];
  for await (const text of response.body.pipeThrough(new TextDecoderStream())) {
    const lines = (rest + text).split('\n');
    rest = lines.pop();
    for (const line of lines) events += JSON.parse(line).result.events?.length ?? 0;
    if (events === count) break;
  }
  assert.equal(events, count);
});

scene(
  'many watchers get a large event, and a stream has a limited number of watches',
  async (stage) => {
    const stores = await Stores.start(stage);
    const etcd = await stores.connect('a');
    const watches = Array.from({ length: 30 }, () => etcd.watch('k'));
    await Promise.all(watches.map(({ ready }) => ready));
    await stores.client('a').put('k', 'x'.repeat(1_000_000));
    for (const watch of watches)
      assert.equal((await watch[Symbol.asyncIterator]().next()).value.value.length, 1_000_000);
    const socket = await stores.socket(
      await stores.token('a'),
      'watch',
      ...Array(200).fill({ create_request: { key: btoa('k') } }),
    );
    await until('the refusal', () => /use more streams/.test(socket.heard.at(-1).error.message));
  },
);
