// A store hibernates while watchers, waiters and leases live on.

import assert from 'node:assert/strict';

import { startBucket } from '../lib/archive.mjs';
import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';
import { Stores } from '../lib/stores.mjs';

/** workerd evicts an object that has had no event and no timer for 10 s. */
const IDLE_MS = 11_000;

const events = (socket) =>
  socket.heard.flatMap(({ result }) =>
    (result.events ?? []).map(
      ({ type = 'PUT', kv }) => `${result.watch_id ?? 0} ${type} ${atob(kv.key)}`,
    ),
  );

/** Leaves stores alone until all of them have been evicted. */
async function evicted(stores, names) {
  const starts = () => Promise.all(names.map((name) => stores.act('starts', name)));
  const before = await starts();
  let idle = IDLE_MS;
  await until('the eviction', async () => {
    await sleep(idle);
    idle += 3000;
    await Promise.all(names.map((name) => stores.act('inspect', name)));
    const after = await starts();
    assert.deepEqual(
      names.filter((_, index) => after[index] === before[index]),
      [],
    );
    return true;
  });
}

async function queueLength(stores, name, prefix) {
  return (await stores.client(name).get(prefix, { prefix: true, countOnly: true })).count;
}

/** Each case prepares the store of its name, and returns what it checks after the eviction. */
const cases = {
  async watchers(stores, name) {
    const etcd = stores.client(name);
    const token = await stores.token(name);
    const create = (key, more) => ({ create_request: { key: btoa(key), ...more } });
    const socket = await stores.socket(
      token,
      'watch',
      create('quiet', { watchId: 7 }),
      create('k'),
      create('gone'),
      { cancel_request: { watch_id: 1 } },
    );
    await until('the answers', () => socket.heard.length === 4);
    const overHttp = (await stores.connect(name)).watch('k');
    await overHttp.ready;
    const inWorker = stores.act('watch', name, 'k', 2, { revision: 1 });
    inWorker.catch(() => {});
    await until('the watchers', async () => (await stores.act('inspect', name)).sockets === 3);
    await etcd.put('k', '1');
    for (const value of '123') await etcd.put('other', value);
    await etcd.compact(5, { physical: true });
    return async () => {
      socket.send('{"progress_request":{}}');
      await until('the progress', () => socket.heard.at(-1).result.watch_id === '-1');
      for (const key of ['gone', 'quiet', 'k']) await etcd.put(key, '2');
      await until('the events', () => events(socket).length >= 3);
      assert.deepEqual(events(socket).sort(), ['0 PUT k', '0 PUT k', '7 PUT quiet']);
      assert.equal(socket.heard.filter(({ result }) => result.created).length, 3);
      assert.deepEqual(await inWorker, ['put k', 'put k']);
      const values = [];
      for await (const { value } of overHttp) if (values.push(value) === 2) break;
      assert.deepEqual(values, ['1', '2']);
    };
  },

  async leases(stores, name) {
    const etcd = stores.client(name);
    const socket = await stores.socket(await stores.token(name), 'watch', {
      create_request: { key: btoa('short'), start_revision: 1 },
    });
    const granted = Date.now();
    await etcd.put('short', '', { ttl: 15 });
    await etcd.put('long', '', { ttl: 600 });
    return async () => {
      // Only the alarm can end this wait.
      await until('the expiry', () => events(socket).length === 2);
      assert.ok(Date.now() - granted >= 15_000, 'a lease never ends early');
      assert.deepEqual(events(socket), ['0 PUT short', '0 DELETE short']);
      const {
        kvs: [{ lease }],
      } = await etcd.get('long');
      assert.ok(
        (await etcd.call('lease/timetolive', { ID: lease })).TTL <= 586,
        'the sleep counts',
      );
    };
  },

  async locks(stores, name) {
    const etcd = stores.client(name);
    const token = await stores.token(name);
    const request = async () => ({ name: btoa('l'), lease: await stores.act('grant', name, 600) });
    const queued = (length) =>
      until('the queue', async () => (await queueLength(stores, name, 'l/')) === length);
    const holder = await etcd.call('lock/lock', await request());
    await assert.rejects(stores.act('lock', name, await request(), 100), { name: 'TimeoutError' });
    await queued(1);
    const quitter = await stores.socket(token, 'lock/lock', await request());
    await queued(2);
    const leaving = new AbortController();
    stores
      .post(token, 'lock/lock', await request(), { signal: leaving.signal })
      .then((answer) => answer.text())
      .catch(() => {});
    await queued(3);
    const patient = stores
      .post(token, 'lock/lock', await request())
      .then((answer) => answer.json());
    patient.catch(() => {});
    await queued(4);
    const doomed = await request();
    const expiring = await stores.socket(token, 'lock/lock', doomed);
    await queued(5);
    const { revision } = await etcd.status();
    return async () => {
      quitter.close();
      await queued(4);
      assert.equal((await etcd.status()).revision, revision + 1, 'waking writes no key');
      leaving.abort();
      await queued(3);
      await etcd.call('lease/revoke', { ID: doomed.lease });
      await until('the refusal', () => /session is expired/.test(expiring.heard[0]?.error.message));
      await etcd.call('lock/unlock', holder);
      const { key } = await patient;
      assert.deepEqual(
        (await etcd.get('l/', { prefix: true })).kvs.map((kv) => kv.key),
        [atob(key)],
      );
    };
  },

  async elections(stores, name) {
    const etcd = stores.client(name);
    const token = await stores.token(name);
    const request = async (value) => ({
      name: btoa('e'),
      value: btoa(value),
      lease: await stores.act('grant', name, 600),
    });
    const first = await etcd.call('election/campaign', await request('first'));
    const observer = await stores.socket(token, 'election/observe', { name: btoa('e') });
    const second = await stores.socket(token, 'election/campaign', await request('second'));
    await until(
      'the candidate',
      async () => (await queueLength(stores, name, 'e/')) === 2 && observer.heard.length === 1,
    );
    return async () => {
      await etcd.call('election/resign', first);
      await until('the election', () => second.heard.length === 1);
      await etcd.call('election/proclaim', {
        leader: second.heard[0].leader,
        value: btoa('third'),
      });
      await until('the news', () => observer.heard.length >= 3);
      assert.deepEqual(
        observer.heard.map(({ result }) => atob(result.kv.value)),
        ['first', 'second', 'third'],
      );
    };
  },

  async '{"history":"all","archive":{"url":"s3://bucket/p","interval":"1s"}}'(stores, name) {
    await stores.client(name).put('k', '1');
    await until('the upload', async () => (await stores.act('inspect', name)).alarm === null);
    return async () => {
      await stores.client(name).put('k', '2');
      await until(
        'the next upload',
        async () => (await stores.act('inspect', name)).alarm === null,
      );
      assert.deepEqual(await stores.client('copy').restoreArchive({ from: name }), { revision: 3 });
    };
  },
};

scene('objects are evicted while their watchers, waiters and leases live on', async (stage) => {
  const stores = await Stores.start(stage, { vars: await startBucket(stage) });
  const checks = await Promise.all(
    Object.entries(cases).map(([name, prepare]) => prepare(stores, name)),
  );
  await evicted(stores, Object.keys(cases));
  await Promise.all(checks.map((check) => check()));
});
