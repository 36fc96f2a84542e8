// A store looks after itself, whatever its rules, its reactions and its subclass do.

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { view } from '../lib/rooms.mjs';
import { scene } from '../lib/scene.mjs';
import { actAsPage, connectTo } from '../lib/store_clients.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

const source = (name) => readFile(new URL(name, import.meta.url), 'utf8');
const [main, ahead] = await Promise.all(['unattended-worker.js', 'ahead.js'].map(source));
const start = (stage, more) => Stores.start(stage, { main, files: { 'ahead.js': ahead }, ...more });

async function startWithShortChains(stage, more) {
  const stores = await start(stage, more);
  const path = join(stores.project.dir, 'node_modules/kvorum/cloudflare/store/chains.js');
  await writeFile(path, (await readFile(path, 'utf8')).replace('[5, 500]', '[5, 5]'));
  await stores.deploy();
  return stores;
}

const pageOf = ({ stage, kvorum, url }, name, socket = true) =>
  connectTo(stage, kvorum, `${url}/socket/${name}`, { socket });

function storeOf(stores, kind, options) {
  const name = options ? `${kind} ${JSON.stringify(options)}` : kind;
  const etcd = stores.client(name);
  const object = (...args) => stores.act('object', name, ...args);
  const notes = () => stores.act('notes', name);
  const pass = (ms) => stores.act('jump', [name], ms);
  const passUntil = (what, ms, holds) =>
    until(what, async () => (await holds().catch(() => false)) || void (await pass(ms)));
  return {
    etcd,
    object,
    notes,
    pass,
    passUntil,
    noted: (count, ms = 0) =>
      passUntil(`${count} notes`, ms, async () => (await notes()).length >= count).then(notes),
    crash: () => object('crash').catch(() => {}),
    errors: async () => (await etcd.status()).errors.join(),
    /** Overwrites a key until the store is full. Returns the refusal, and the number of puts. */
    async fill(key, bytes = 5000) {
      for (let count = 0; ; count += 1) {
        const { code, message } = await etcd.put(key, 'v'.repeat(bytes)).catch((error) => error);
        if (message) return { code, message, count };
      }
    },
  };
}

scene('a full store recovers beside its reactions, or says what keeps it full', async (stage) => {
  const stores = await start(stage);
  const limits = { quotaBytes: 100_000, history: '1h' };
  const room = storeOf(stores, 'news', limits);
  await stores.act('setDown', true);
  await room.etcd.put('notes/1', '');
  await until('the failure', room.errors);
  const { code, message, count } = await room.fill('notes/1');
  assert.equal(code, 8);
  assert.match(message, /^etcdserver: mvcc: database space exceeded.*reaction to "notes\/" fails/);
  assert.doesNotMatch(message, /hunter2/);
  await assert.rejects(room.object('own', 'put', 'k', ''), /space exceeded/);
  await stores.act('setDown', false);
  assert.deepEqual(await room.noted(count + 1, 1000), Array(count + 1).fill('put'));
  // The writes into the reserve are replayed while the alarm is raised.
  await room.crash();
  assert.equal((await room.etcd.get('news')).kvs[0].version, count + 1);
  await assert.rejects(room.etcd.put('k', ''), /option history \(1h\)/);
  await room.passUntil('room', 3_600_000, () => room.etcd.put('k', ''));

  // The history before a change that keeps failing goes, although the next mark lies behind it.
  const stuck = storeOf(stores, 'news', { ...limits, history: '2h' });
  await stores.act('setDown', true);
  for (let at = 0; at < 10; at += 1) await stuck.etcd.put('other', 'v'.repeat(5000));
  const { revision } = await stuck.etcd.put('notes/1', 'unseen');
  await stuck.fill('other');
  await stuck.passUntil('room', 3_600_000, () => stuck.etcd.put('k', ''));
  await stuck.etcd.get('k', { revision: revision - 1 });

  const counted = storeOf(stores, 'plain', { ...limits, history: 19 });
  for (let at = 0; at < 30; at += 1)
    await until('room', () => counted.etcd.put('k', 'v'.repeat(4700)));
  assert.match((await counted.fill('k', 20_000)).message, /option history \(19\)/);

  const flood = storeOf(stores, 'flood', limits);
  await flood.etcd.put('go', '');
  await until('the end of the reserve', async () => /failed.*exceeded/.test(await flood.errors()));
  assert.equal((await flood.etcd.get('k/', { prefix: true, countOnly: true })).count, 11);
});

scene(
  'a compaction gives space back',
  async (stage) => {
    const stores = await Stores.start(stage, { main: await source('limits-worker.js') });
    const etcd = stores.client('a');
    for (let round = 0; round < 3; round += 1) await stores.act('fill', 'a', 1500, 10_000);
    await etcd.compact((await etcd.status()).revision);
    await until('a small file', async () => (await etcd.status()).dbSize < 35e6, 120_000);
  },
  { long: true, timeout: 300_000 },
);

scene(
  'reactions that cause themselves are slowed down, and queues and timers are not',
  async (stage) => {
    const stores = await startWithShortChains(stage);
    const pipeline = storeOf(stores, 'pipeline');
    await pipeline.object('enqueue', 40);
    await pipeline.noted(40);
    const timer = storeOf(stores, 'timer');
    await timer.etcd.put('tick', '', { ttl: 60 });
    await timer.noted(18, 60_000);
    assert.doesNotMatch(stores.log, /slowed down/);

    const kinds = ['loop', 'unawaited', 'remote', 'pair', 'blink', 'fan'];
    const loops = kinds.map((kind) => storeOf(stores, kind));
    for (const { etcd } of loops) await etcd.put('a', '0');
    for (const [at, { errors }] of loops.entries())
      await until(kinds[at], async () => /keeps causing itself/.test(await errors()));
    const [{ etcd, crash, errors, passUntil }] = loops;
    const { revision } = await etcd.get('a');
    for (let round = 1; round <= 3; round += 1) {
      await crash();
      await passUntil(
        'the next round',
        1000,
        async () => (await etcd.get('a')).revision >= revision + round,
      );
      await until('the next pause', errors);
    }
    assert.ok((await etcd.get('a')).revision < revision + 7);
  },
);

scene(
  'a bad change is skipped, or tried again after its deletion or a deployment',
  async (stage) => {
    const stores = await start(stage);
    const { etcd, noted, passUntil, errors, crash } = storeOf(stores, 'queue');
    for (const job of ['bad', 'kill', 'good']) await etcd.put(`jobs/${job}`, job);
    assert.deepEqual(await noted(5, 1000), [
      'jobs/ jobs/bad 1 bad',
      'jobs/ jobs/bad 2 bad',
      'jobs/ jobs/kill 1 the object ended during the call',
      'jobs/ jobs/kill 2 the object ended during the call',
      'jobs/good',
    ]);
    const getStuck = async (key) => {
      await etcd.put(key, 'stuck');
      await passUntil('a long pause', 30_000, async () => /attempt 9/.test(await errors()));
    };
    await getStuck('jobs/1');
    await crash();
    await etcd.delete('jobs/1');
    await until('the end of the failure', async () => !(await errors()));
    await getStuck('jobs/2');
    await stores.deploy({ vars: { IS_MENDED: true } });
    await etcd.get('k');
    assert.deepEqual(await noted(1), ['jobs/2']);
  },
);

for (const [kind, flags] of [
  ['unawaited', []],
  ['wandering', ['nodejs_compat']],
]) {
  scene(`a loop of writes after their calls is slowed, and no other (${kind})`, async (stage) => {
    const stores = await startWithShortChains(stage, { date: '2026-05-01', flags });
    const [clock, responder] = ['clock', 'responder'].map((name) => storeOf(stores, name));
    await clock.etcd.put('a', '');
    const writers = [true, false].map((isOneKey, at) =>
      storeOf(stores, 'listener', { history: 100 + at }).object('putInTurn', 18, isOneKey),
    );
    for (let count = 1; count <= 18; count += 1) {
      await responder.etcd.put('a', count < 18 ? `${count}` : '');
      await responder.noted(count);
    }
    await Promise.all(writers);
    await until('the ticks', async () => (await clock.notes()).length >= 17);
    assert.doesNotMatch(stores.log, /slowed down/);
    for (const name of [kind, 'pair', 'fan']) {
      const { etcd, errors } = storeOf(stores, name);
      await etcd.put('a', '0');
      await until(name, async () => /keeps causing itself/.test(await errors()));
    }
  });
}

scene('a gap shares its attempts with no change', async (stage) => {
  const stores = await start(stage);
  for (const count of [1, 2]) {
    const { etcd, noted, notes, passUntil, crash } = storeOf(stores, 'failing', { history: count });
    await etcd.put('a', 'good');
    for (let at = 0; at < count; at += 1) await etcd.put('a', 'bad');
    await noted(2, 1000);
    await etcd.compact(2 + count, { physical: true });
    const fromGap = async () => /gap.*/.exec((await notes()).join())?.[0].split(',') ?? [];
    await passUntil('the change', 1000, async () => (await fromGap()).length >= 3);
    assert.deepEqual((await fromGap()).slice(0, 3), ['gap 1', 'gap 2', 'put 1']);
    await crash();
    await noted((await notes()).length + 1, 1000);
    assert.doesNotMatch((await fromGap()).slice(2).join(), /gap/);
  }
});

scene('a reaction tells an expiry from a deletion, and works beside users', async (stage) => {
  const stores = await start(stage);
  const { etcd, noted, pass, crash, object } = storeOf(stores, 'timer');
  await stores.act('setDown', true);
  for (const ID of [1, 2]) await etcd.call('lease/grant', { ID, TTL: 30 });
  await etcd.put('t0', '', { lease: '1' });
  for (const at of [1, 2, 3, 4]) await etcd.put(`t${at}`, '', { ttl: 100 * at });
  await etcd.call('lease/revoke', { ID: 1 });
  await pass(250_000);
  await etcd.status();
  await etcd.delete('t3');
  await crash();
  // This put flushes the log, which then no longer has the expiries.
  await etcd.put('large', 'v'.repeat(300_000));
  await crash();
  await stores.act('setDown', false);
  assert.deepEqual(await noted(5, 60_000), [
    't0 false',
    't1 true',
    't2 true',
    't3 false',
    't4 true',
  ]);
  assert.equal(await object('expiryRows'), 0);

  const users = storeOf(stores, 'users');
  await users.etcd.call('auth/user/add', { name: 'root', password: 'secret' });
  await users.etcd.call('auth/user/grant', { user: 'root', role: 'root' });
  await users.etcd.call('auth/enable');
  await users.crash();
  await stores.act('asRoot', 'users', 'k', 'seen');
  assert.deepEqual(await users.noted(1), ['seen: etcdserver: user name is empty']);
});

scene('a rule reads other keys atomically with the write', async (stage) => {
  const stores = await start(stage);
  const etcd = stores.client('poll');
  const put = (key, value = '', name = 'poll') =>
    stores.act('asPage', name, 'kv/put', JSON.stringify({ key: btoa(key), value: btoa(value) }));
  await etcd.put('room', 'a');
  await assert.rejects(put('vote'), /refuses this put/);
  await etcd.put('members/a', '1');
  await put('vote');
  const vote = (_, at) => put(`vote/${at}`).catch(() => {});
  const [, { revision }] = await Promise.all([
    Promise.all(Array.from({ length: 20 }, vote)),
    etcd.put('closed', ''),
  ]);
  await assert.rejects(put('vote'), /voting is closed/);
  const operation = '{"request\\u0050ut":{"key":"YQ=="}}';
  for (const body of [`{"success":[${operation}]}`, `{"success":[],"success":[${operation}]}`])
    await assert.rejects(stores.act('asPage', 'poll', 'kv/txn', body), /voting is closed/);
  assert.equal((await etcd.get('closed')).revision, revision);
  await put('many', '32');
  await assert.rejects(put('many', '33'), { code: 3, message: /more than 32 keys/ });
  assert.doesNotMatch(stores.log, /has failed/);

  await stores.client('brief').put('open', '', { ttl: 60 });
  await put('k', '', 'brief');
  await stores.act('jumpAfterRead', 61_000);
  await assert.rejects(put('k', '', 'brief'), { code: 7 });
});

scene('a write after the call of a restore or a deletion is kept or refused', async (stage) => {
  const stores = await start(stage);
  const { etcd, object, noted } = storeOf(stores, 'room');
  const keys = async () => (await etcd.get('', { prefix: true })).kvs.map(({ key }) => key);
  await etcd.put('end', '');
  await noted(1);
  await assert.rejects(object('own', 'put', 'own', ''), /writes nothing until/);
  await Promise.all([etcd.put('newcomer', '', { ttl: 600 }), etcd.increment('visits')]);
  assert.deepEqual(await keys(), ['newcomer', 'visits']);

  await stores.client('plain').put('before', '');
  await stores.act('putDuringRestore', 'plain');
  assert.equal((await stores.client('plain').get('', { prefix: true })).count, 2);
});

scene('a page that arrives during a deletion joins the new store', async (stage) => {
  const stores = await start(stage);
  const { etcd, noted } = storeOf(stores, 'room');
  await etcd.put('end', 'old');
  await noted(1);
  actAsPage(stage);
  const pages = [true, false].map((socket) => pageOf(stores, 'room', socket));
  const views = pages.map((page) => view(page, '', { prefix: true }));
  await Promise.all(pages.map((page, at) => page.put(`newcomer/${at}`, 'new')));
  for (const { shows, seen } of views) {
    await shows('new,new');
    assert.doesNotMatch(seen.join(), /old/);
  }
});

scene('a socket obeys a rule that reads, and its writes wait for a restore', async (stage) => {
  const stores = await start(stage);
  const { etcd, pass } = storeOf(stores, 'poll');
  actAsPage(stage);
  const page = pageOf(stores, 'poll');
  await etcd.put('room', 'a');
  await assert.rejects(page.increment('votes'), { code: 7 });
  await etcd.put('members/a', '1');
  const duringRestore = async (ms, write) => {
    const refused = assert.rejects(stores.act('stallRestore', 'poll'), /backup is refused/);
    await until('the restore', () => stores.act('isRestoreStalled'));
    // The answer to the read shows that the store has the message with the writes.
    const [read, written] = [page.get('room'), Promise.allSettled(write())];
    await read;
    await pass(ms);
    await stores.act('endRestore');
    await refused;
    return (await written).map(({ reason }) => reason?.code ?? 0);
  };
  assert.deepEqual(await duringRestore(0, () => [page.put('late', 'no')]), [0]);
  assert.deepEqual(await duringRestore(31_000, () => [page.put('late', 'yes')]), [14]);
  assert.equal((await etcd.get('late')).kvs[0].value, 'no');
  const votes = () => [
    page.increment('votes'),
    page.put('closed', '', { ttl: 600 }),
    page.increment('votes'),
  ];
  assert.deepEqual(await duringRestore(0, votes), [0, 0, 7]);
});

scene('steady large writes leave time for purges', async (stage) => {
  const stores = await start(stage);
  for (const [writers, count, bytes] of [
    [1, 100, 300_000],
    [8, 60, 60_000],
  ]) {
    const size = await stores.act('overwrite', `${writers} {"history":5}`, writers, count, bytes);
    assert.ok(size < 20e6, `${size} bytes with ${writers} writers`);
  }
});

for (const kind of ['WithoutSuper', 'WithSuper', 'WithField']) {
  scene(
    `a subclass has an alarm of its own, and fake timers stop nothing (${kind})`,
    async (stage) => {
      const stores = await start(stage, { classes: { STORES: kind } });
      await stores.act('stopTimers');
      const { etcd, object, noted, crash } = storeOf(stores, 'timer');
      const at = (await stores.act('now')) + 3_000_000;
      await object('storage', 'setAlarm', at - 2_900_000);
      await etcd.put('t1', '', { ttl: 600 });
      await etcd.put('t2', '', { ttl: 7200 });
      await object('storage', 'deleteAlarm');
      assert.equal(await object('storage', 'getAlarm'), null);
      await object('storage', 'setAlarm', at);
      await crash();
      assert.equal(await object('storage', 'getAlarm'), at);
      assert.deepEqual(await noted(1, 100_000), ['t1 true']);
      assert.deepEqual((await noted(4, 300_000)).slice(1).sort(), [
        'alarm 0 null',
        'alarm 1 null',
        't2 true',
      ]);
      assert.equal(await object('storage', 'getAlarm'), null);
    },
  );
}
