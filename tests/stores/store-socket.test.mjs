// A client's one socket to a store: order, receipts, rights, sleep, and servers without it.

import assert from 'node:assert/strict';

import { startEtcd } from '../lib/etcd.mjs';
import { startRooms, view } from '../lib/rooms.mjs';
import { scene } from '../lib/scene.mjs';
import { connectTo, nextValue } from '../lib/store_clients.mjs';
import { sleep, until } from '../lib/until.mjs';

const times = (length, make) => Array.from({ length }, (_, index) => make(index));
const valueOf = async (etcd, key) => (await etcd.get(key)).kvs[0]?.value;
const holds = (etcd, key, value) =>
  until(`${key} to be ${value}`, async () => (await valueOf(etcd, key)) === value);

async function assertInOrder(writes) {
  const revisions = (await Promise.all(writes)).map(({ revision }) => revision);
  assert.deepEqual(
    revisions,
    times(revisions.length, (index) => revisions[0] + index),
  );
}

scene('one socket has all calls in order, and each applies once through a kill', async (stage) => {
  const { stores, page, sockets } = await startRooms(stage);
  const [{ etcd, network }, admin] = [await page('ruled'), stores.client('ruled')];
  const keys = view(etcd, 'k');
  await etcd.present('here', '');
  const lock = await etcd.acquire('lock');
  const waiters = [etcd.lock('lock', () => 'mine'), etcd.call('lock/lock', { name: btoa('lock') })];
  for (const waiter of waiters) waiter.catch(() => {});
  await until('both to wait', async () => (await admin.get('lock/', { prefix: true })).count === 3);
  await assertInOrder(times(300, (index) => etcd.put(`many/${index % 7}`, '')));
  assert.equal(sockets.length, 1);

  // No answer gets through, so no write has waited for one.
  network.stall('down');
  const writes = [
    etcd.put('k', '1', { ttl: 600 }),
    etcd.delete('k'),
    etcd.txn({ then: [{ put: ['k', '2'] }] }),
  ];
  const others = [
    etcd.increment('n'),
    etcd.take('k'),
    etcd.put('k', '!').catch(({ reason }) => reason),
  ];
  etcd.put('k', '3');
  await holds(admin, 'k', '3');
  await stores.deploy();
  await admin.put('k', 'newer');
  network.cut();
  await assertInOrder(writes);
  assert.deepEqual(await Promise.all(others), [1, '2', 'no shouting']);
  assert.deepEqual([await valueOf(etcd, 'n'), await valueOf(etcd, 'k')], ['1', 'newer']);
  await keys.shows('newer');
  await lock.release();

  const alone = (await page('alone')).etcd;
  await stores.act('dieAfterWrite');
  await assert.rejects(alone.increment('n'), { code: 14, message: /may have been applied/ });
  assert.equal(await alone.increment('n'), 2);
});

scene(
  'a write is not applied late, nor again for other rights or in another history',
  async (stage) => {
    const { stores, page } = await startRooms(stage);
    let claims = { user: 'ann' };
    const token = () => stores.token('a', 'write', { claims, ttl: 200 });
    const [{ etcd, network }, admin] = [await page('a', { token }), stores.client('a')];
    await etcd.put('k', 'first');
    const release = network.stall('up');
    const late = etcd.put('k', 'late');
    await stores.act('jump', 'a', 190_000);
    await (await page('a')).etcd.put('k', 'newer');
    assert.equal(await stores.act('receipts', 'a'), 1);
    release();
    await assert.rejects(late, { code: 14, message: /too late/ });
    assert.equal(await valueOf(etcd, 'k'), 'newer');

    const loseAnswer = async (sum, meanwhile) => {
      network.stall('down');
      const refused = assert.rejects(
        etcd.increment('n'),
        /(claims|have changed); the write may have been applied/,
      );
      await holds(admin, 'n', sum);
      await meanwhile();
      network.cut();
      await refused;
      assert.equal(await valueOf(etcd, 'n'), sum);
    };
    claims = { user: 'bob' };
    await loseAnswer('1', () => stores.act('jump', 'a', 12_000));
    await loseAnswer('2', async () => restore(stores, await backUp(stores)));
  },
);

const backUp = async ({ url }) => (await fetch(`${url}/backup/a`)).arrayBuffer();
const restore = async ({ url }, body) =>
  (await fetch(`${url}/restore/a`, { method: 'POST', body })).text();

scene(
  'clients that were away notice a restore, and a copy of an increment counts once',
  async (stage) => {
    const { stores, page } = await startRooms(stage);
    const admin = stores.client('a');
    await admin.put('k', 'old');
    const backup = await backUp(stores);
    for (const socket of [true, false]) {
      const { etcd, network } = await page('a', { socket });
      const [keys, watch] = [view(etcd, 'k', { optimistic: true }), etcd.watch('quiet')];
      await Promise.all([watch.ready, keys.shows('old')]);
      await etcd.put('k', 'undone');
      await keys.shows('undone');
      network.isDown = true;
      network.cut();
      await keys.is({ connected: false, pending: 0 });
      await restore(stores, backup);
      for (let count = 0; count < (socket ? 3 : 6); count += 1) await admin.put('other', '');
      network.isDown = false;
      await keys.shows('old');
      await assert.rejects(nextValue(watch), { code: 11, message: /restored/ });
    }
    const token = await stores.token('a', 'write');
    const request = { kvorum_request: '1,2', kvorum_increment: { key: btoa('n') } };
    await stores.post(token, 'kv/txn', request);
    await stores.deploy();
    assert.deepEqual(await (await stores.post(token, 'kv/txn', request)).json(), {
      kvorum_increment: '1',
    });
  },
);

scene(
  'scopes and limits hold for each message, and the Worker checks the user again',
  async (stage) => {
    const { stores, page } = await startRooms(stage);
    const { etcd, network } = await page('a', {
      scope: { prefix: 'a/', limits: { valueBytes: 5, writesPerSecond: 20 } },
    });
    for (const call of [
      () => etcd.put('b', ''),
      () => etcd.get('b'),
      () => etcd.watch('b').ready,
      () => etcd.present('b', ''),
    ])
      await assert.rejects(call, { code: 7 });
    await assert.rejects(etcd.put('a/k', 'too long'), /valueBytes/);
    await assert.rejects(etcd.put('a/k', 'x'.repeat(4_000_000)), { code: 8 });
    const burst = await Promise.allSettled(times(100, () => etcd.put('a/burst', '')));
    assert.ok(burst.some(({ reason }) => /writesPerSecond/.test(reason)));
    network.cut();
    const backlog = times(25, (index) => etcd.put('a/k', `${index}`));
    const merged = times(25, (index) => etcd.put('a/merged', `${index}`, { coalesce: true }));
    await Promise.all([assertInOrder(backlog), ...merged]);
    const [{ value, version }] = (await etcd.get('a/merged')).kvs;
    assert.deepEqual([value, version], ['24', 1]);
    await assert.rejects((await page('a', { token: 'wrong' })).etcd.put('k', ''), { code: 16 });
    await assert.rejects((await page('a', { scope: { access: 'read' } })).etcd.put('k', ''), {
      code: 7,
    });

    const checked = (await page('b', { route: 'brief/b', token: undefined })).etcd;
    const errors = [];
    const keys = view(checked, 'k', { onError: (error) => errors.push(error) });
    await keys.shows('');
    await stores.act('jump', 'b', 61_000);
    await stores.client('b').put('k', 'open');
    await keys.shows('open');
    assert.deepEqual(errors, []);
    await stores.act('ban');
    await stores.act('jump', 'b', 61_000);
    await stores.client('b').put('k', 'secret');
    await keys.is({ connected: false, pending: 0 });
    await assert.rejects(checked.put('k', ''), { code: 7 });
    assert.equal(keys.seen.at(-1), 'open');
  },
);

scene('a store that has slept before its first write does not count as restored', async (stage) => {
  const { stores, page, sockets } = await startRooms(stage);
  const pages = [await page('a'), await page('a', { socket: false }), await page('a')];
  const [[{ etcd, network }, plain, away], admin] = [pages, stores.client('a')];
  const watches = pages.map((one) => one.etcd.watch('n'));
  await Promise.all(watches.map(({ ready }) => ready));
  await stores.act('doze', 'a');
  await etcd.increment('n');
  for (const watch of watches) assert.equal(await nextValue(watch), '1');
  await until(
    'progress',
    () => sockets.filter(({ heard }) => /"progress":2/.test(heard)).length === 2,
  );
  away.network.isDown = true;
  away.network.cut();
  plain.network.cut();
  network.stall('down');
  const sum = etcd.increment('n');
  await holds(admin, 'n', '2');
  network.cut();
  assert.equal(await sum, 2);
  for (const watch of watches.slice(0, 2)) assert.equal(await nextValue(watch), '2');
  await restore(stores, await backUp(stores));
  away.network.isDown = false;
  await assert.rejects(nextValue(watches[2]), { code: 11, message: /restored/ });
});

scene('a failed socket is tried again, but not the wrong token of a user', async (stage) => {
  const { stores, page } = await startRooms(stage);
  const [{ etcd, network }, admin] = [await page('a', { route: 'flaky' }), stores.client('a')];
  await etcd.increment('n');
  network.stall('down');
  const sum = etcd.increment('n');
  await holds(admin, 'n', '2');
  network.cut();
  assert.equal(await sum, 2);

  await admin.call('auth/user/add', { name: 'root', password: 'secret' });
  await admin.call('auth/user/grant', { user: 'root', role: 'root' });
  await admin.call('auth/enable', {});
  const stranger = (await page('a', { route: 'brief/a', token: 'wrong.1' })).etcd;
  await assert.rejects(stranger.get('n'), { code: 16 });
  await assert.rejects(stranger.put('n', ''), /invalid auth token/);
});

scene('a page takes the socket when it is offered, and HTTP when there is none', async (stage) => {
  const { page, sockets } = await startRooms(stage);
  const offered = (await page('a', { socket: undefined })).etcd;
  await Promise.all(times(3, () => view(offered, 'k').shows('')));
  await assertInOrder(times(9, (index) => offered.put(`${index}`, '')));
  assert.equal(sockets.length, 1);
  for (const route of ['kv', 'blocked/a']) {
    const { etcd } = await page('a', { route, delay: () => 20 * Math.random() });
    await assertInOrder(times(5, (index) => etcd.put('k', `${route}${index}`)));
    if (route === 'kv') await view(etcd, 'k').shows('kv4');
  }
  assert.equal(sockets.filter(({ heard }) => /endsAt/.test(heard)).length, 1);
});

scene('a greeting from before 0.5.0 is refused by either side', async (stage) => {
  const { stores, page } = await startRooms(stage);
  const { prototype } = globalThis.WebSocket;
  const { send, emit } = prototype;
  const put = async () => (await page('a')).etcd.put('k', '');
  prototype.send = function (text) {
    send.call(this, text.replace(',"pieces":true', ''));
  };
  await assert.rejects(put, { code: 9, message: /this client runs .* reload the page/ });
  prototype.send = send;
  prototype.emit = function (event, data, ...more) {
    const changed =
      event === 'message' ? Buffer.from(`${data}`.replace('receiptMs', 'other')) : data;
    return emit.call(this, event, changed, ...more);
  };
  await assert.rejects(put, { code: 9, message: /this store runs .* redeploy its Worker/ });
  assert.equal((await stores.client('a').get('k')).count, 0);
});

scene('a client with the option socket works with etcd', async (stage) => {
  const { stores } = await startRooms(stage);
  const etcd = connectTo(stage, stores.kvorum, (await startEtcd(stage)).url, { socket: true });
  const seen = [];
  etcd.live('k').subscribe(([kv]) => seen.push(kv?.value));
  await Promise.all([etcd.put('k', 'first'), until('a read', () => seen.length)]);
  await etcd.put('k', 'second');
  await until('the change', () => seen.includes('second'));
});

scene(
  '1,000 live keys and a presence stay current on one socket while the store sleeps',
  async (stage) => {
    const { stores, page, sockets } = await startRooms(stage);
    const [many, few, admin] = [await page('a'), await page('a'), stores.client('a')];
    const errors = [];
    const cells = times(1000, (index) =>
      view(many.etcd, `cell/${index}`, { onError: (error) => errors.push(error) }),
    );
    const watch = few.etcd.watch('cell/0');
    await Promise.all([watch.ready, few.etcd.present('few', ''), many.etcd.present('many', '')]);
    for (const value of ['awake', 'woken']) {
      for (let from = 0; from < 1000; from += 100)
        await admin.txn({
          then: times(100, (index) => ({ put: [`cell/${from + index}`, value] })),
        });
      await until('all cells', () => cells.every(({ seen }) => seen.at(-1) === value));
      assert.equal(await nextValue(watch), value);
      const starts = await stores.act('starts', 'a');
      await until('hibernation', async () => {
        await sleep(14_000);
        await admin.compact((await admin.get('few')).revision).catch(() => {});
        return (await stores.act('starts', 'a')) > starts;
      });
    }
    assert.deepEqual([sockets.length, errors], [2, []]);
    await admin.delete('many');
    await holds(admin, 'many', '');
    await stores.act('doze', 'a');
    await few.etcd.close();
    await holds(admin, 'few', undefined);
    assert.equal(await valueOf(admin, 'many'), '');
  },
);

scene('a client that reads slowly holds up nobody, and misses nothing', async (stage) => {
  const { stores, page } = await startRooms(stage);
  const [slow, fast] = [await page('a'), await page('a')];
  const [quick, ...late] = [fast, slow, slow].map(({ etcd }) => etcd.watch('k'));
  await Promise.all([quick, ...late].map(({ ready }) => ready));
  const release = slow.network.stall('down');
  const values = times(20, (index) => `${index}`.padEnd(100_000));
  for (const value of values) {
    await fast.etcd.put('k', value);
    assert.ok((await nextValue(quick)) === value);
  }
  assert.ok(Math.max(...(await stores.act('inspect', 'a')).unread) < 1_500_000);
  await stores.act('doze', 'a');
  release();
  for (const watch of late)
    for (const value of values) assert.ok((await nextValue(watch)) === value);
  await stores.client('a').compact(10);
  await assert.rejects(nextValue(fast.etcd.watch('k', { revision: 2 })), { compactRevision: 10 });
});

scene(
  'a silent socket is replaced, and a write fails after 30 s without a network',
  async (stage) => {
    const { page } = await startRooms(stage);
    const { etcd, network } = await page('a');
    const keys = view(etcd, 'k', { optimistic: true });
    await keys.shows('');
    const release = network.stall('up');
    await etcd.put('k', 'first');
    await etcd.put('k', 'second');
    release();
    network.isDown = true;
    network.cut();
    await assert.rejects(etcd.put('k', 'never'), { code: 14, message: /within 30 s/ });
    await keys.shows('second');
    network.isDown = false;
    assert.equal((await until('a read', () => etcd.get('k'))).kvs[0].version, 2);
  },
);
