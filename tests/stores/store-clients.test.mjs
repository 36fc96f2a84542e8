// Clients of a store outlast restarts, deployments and connections that go silent.

import assert from 'node:assert/strict';

import { startEtcd } from '../lib/etcd.mjs';
import { scene } from '../lib/scene.mjs';
import {
  actAsPage,
  connectTo,
  manualBeats,
  nextValue,
  silencingProxy,
  startForClients,
} from '../lib/store_clients.mjs';
import { Stores } from '../lib/stores.mjs';
import { sleep, until } from '../lib/until.mjs';
import { Workerd } from '../lib/workerd.mjs';

const PING = '{"acknowledge":"ping"}';
const count = async (etcd, prefix) => (await etcd.get(prefix, { prefix: true })).count;

scene('locks outlast restarts of their object, and a write is never sent again', async (stage) => {
  const stores = await startForClients(stage);
  const etcd = stores.client('s');
  await stores.act('restartAfter', 's', 'kv/put');
  await assert.rejects(etcd.put('once', ''), { code: 14 });
  assert.equal((await etcd.get('once')).kvs[0].version, 1);

  assert.equal(await stores.act('restartInLock', 's'), 'done');
  assert.equal(await count(etcd, 'l/'), 0);
  await assert.rejects(stores.act('restartInLock', 's', true), /the work has failed/);
  assert.equal(await count(etcd, 'l/'), 0);

  const node = await stores.connect('s');
  const lost = ['lease/grant', 'kv/put', 'lease/revoke', 'kv/range'];
  await stores.act('restartAfter', 's', ...lost);
  const leadership = await node.campaign('lock', 'me', { ttl: 600 });
  assert.equal(await count(etcd, 'lock/'), 1);
  const waiter = stores.act('increment', 's');
  waiter.catch(() => {});
  await until('the waiter', async () => (await count(etcd, 'lock/')) === 2);
  await stores.act('crash', 's');
  await stores.act('restartAfter', 's', 'lease/revoke');
  await leadership.resign();
  await waiter;
  assert.deepEqual([await count(etcd, 'counter'), await count(etcd, 'lock/')], [1, 0]);
});

scene('pages and Node notice a silent connection, and pings wake nothing', async (stage) => {
  const stores = await startForClients(stage);
  const etcd = stores.client('s');
  const beat = await manualBeats(stores);
  const proxy = await silencingProxy(stage, stores.url);
  const token = await stores.token('s');
  const watch = (path, options) =>
    connectTo(stage, stores.kvorum, proxy.url + path, options).watch('k');
  const inNode = watch('/kv', { token });
  await inNode.ready;
  proxy.silence();
  await etcd.put('k', 'one');
  assert.deepEqual([beat(), beat(), beat()], [1, 1, 1]);
  assert.equal(await nextValue(inNode), 'one');
  inNode.close();

  const sockets = actAsPage(stage);
  const watches = [watch('/kv', { token }), watch('/open/STORES/s')];
  await Promise.all(watches.map(({ ready }) => ready));
  const { messages } = await stores.act('counts');
  for (let beats = 1; beats <= 5; beats += 1) {
    assert.equal(beat(), 2);
    await until('the answers', () => sockets.every(({ heard }) => heard.length === 2 + beats));
  }
  assert.deepEqual([sockets.length, (await stores.act('counts')).messages], [2, messages]);
  proxy.silence();
  await etcd.put('k', 'two');
  assert.deepEqual([beat(), beat(), beat()], [2, 2, 2]);
  assert.deepEqual(await Promise.all(watches.map(nextValue)), ['two', 'two']);
  for (const one of watches) one.close();
  assert.equal(beat(), 0);

  const closed = connectTo(stage, stores.kvorum, `${stores.url}/kv`, { token });
  const opened = sockets.length;
  await closed.close();
  closed.watch('k').close();
  assert.equal(sockets.length, opened, 'a closed client opens no socket');

  // An object with an auto-response of its own is not pinged, and one read shows that it is a store.
  await stores.act('ownAutoResponse', 's');
  await watch('/kv', { token }).ready;
  await until('the pulse to stop', () => sleep(500).then(() => beat() === 0));
});

scene('a Worker notices a silent socket, and keeps HTTP watches alive', async (stage) => {
  const stores = await startForClients(stage);
  const counts = () => stores.act('counts');
  await stores.act('hurry', 's');
  const create = { create_request: { key: btoa('k') } };
  const { body } = await stores.post(await stores.token('s'), 'watch', create);
  let text = '';
  for await (const piece of body) if ((text += Buffer.from(piece)).endsWith('\n  ')) break;
  await until('the socket to close', async () => (await stores.act('inspect', 's')).sockets === 0);

  const before = await counts();
  const events = stores.act('watch', 's', 'k', 1, { revision: 1 });
  events.catch(() => {});
  await until('the watch', async () => (await counts()).messages > before.messages);
  await stores.act('deafen', 's', true);
  await stores.act('ownAutoResponse', 's');
  await until('a new socket', async () => (await counts()).sockets > before.sockets + 1);
  await stores.act('deafen', 's', false);
  await stores.act('crash', 's');
  await stores.client('s').put('k', '');
  assert.deepEqual(await events, ['put k']);
});

scene('sockets learn a new revision in steps, and refuse too long a header', async (stage) => {
  const stores = await startForClients(stage);
  const token = await stores.token('s');
  const create = { create_request: { key: btoa('quiet'), progress_notify: true } };
  const sockets = [];
  while (sockets.length < 250) sockets.push(await stores.socket(token, 'watch', create));
  const heard = (revision) =>
    sockets.every((socket) => socket.heard.at(-1)?.result.header.revision === `${revision}`);
  await until('the watches', () => heard(1));
  await stores.client('s').put('other', '');
  await until('the first step', () => sockets.some((socket) => socket.heard.length === 2));
  await stores.client('s').put('other', '');
  await until('the progress', () => heard(3));
  assert.equal((await stores.act('counts')).progressAtOnce, 100);

  const watch = (headerBytes, key) => {
    const headers = { 'Grpc-Metadata-Token': 'x'.repeat(headerBytes) };
    return connectTo(stage, stores.kvorum, `${stores.url}/kv`, { token, headers }).watch(key).ready;
  };
  const refusal = { code: 3, message: /more than 16384 bytes together/ };
  await watch(12_000, 'k');
  await assert.rejects(watch(17_000, 'k'), refusal);
  await assert.rejects(watch(12_000, 'k'.repeat(5000)), refusal);
});

scene(
  'etcd, a server and a cluster of objects get no pings, and keep their quiet watches',
  async (stage) => {
    const stores = await Stores.start(stage);
    const beat = await manualBeats(stores);
    const workerd = stage.ends(await Workerd.start({ KVORUM_MEMBERS: '1' }));
    await workerd.serves('1');
    const servers = [await startEtcd(stage), ...(await stage.servers(['a'])), workerd];
    const clients = servers.map(({ url }) => connectTo(stage, stores.kvorum, url));
    const watches = clients.map((etcd) => etcd.watch('k'));
    const sockets = actAsPage(stage);
    watches.push(...clients.map((etcd) => etcd.watch('k')));
    await Promise.all(watches.map(({ ready }) => ready));
    assert.deepEqual([beat(), sockets.map(({ sent }) => sent.length)], [6, [1, 1, 1]]);
    await Promise.all(clients.map((etcd) => etcd.put('k', 'v')));
    assert.deepEqual(await Promise.all(watches.map(nextValue)), [...'vvvvvv']);
  },
  { long: true },
);

scene(
  'a store with watchers that ping is evicted, and they stay connected',
  async (stage) => {
    const stores = await startForClients(stage);
    const watches = [(await stores.connect('s')).watch('k')];
    const sockets = actAsPage(stage);
    watches.push((await stores.connect('s')).watch('k'));
    const inWorker = stores.act('watch', 's', 'k', 1, { revision: 1 });
    inWorker.catch(() => {});
    await until('the watches', async () => (await stores.act('counts')).messages === 3);
    await sleep(65_000);
    assert.equal(await stores.act('starts', 's'), 1);
    await stores.client('s').put('k', 'v');
    assert.deepEqual(await Promise.all([inWorker, ...watches.map(nextValue)]), [
      ['put k'],
      'v',
      'v',
    ]);
    assert.ok(sockets[0].sent.includes(PING));
    assert.deepEqual(
      [await stores.act('starts', 's'), (await stores.act('counts')).sockets],
      [2, 3],
    );
  },
  { long: true },
);
