// The rule of a store, the second prefix of a token, and the order of writes.

import assert from 'node:assert/strict';

import { times } from '../lib/atomic.mjs';
import { scene } from '../lib/scene.mjs';
import { startForRules } from '../lib/sessions.mjs';
import { until } from '../lib/until.mjs';

const DENIED = { code: 7, message: /the store's rule refuses this/ };
const [ANN, BOB] = ['ann', 'bob'].map((user) => ({ claims: { user } }));

const dump = async (etcd) =>
  (await etcd.get('', { prefix: true })).kvs.map(({ key, value }) => `${key}=${value}`);

scene('no kind of write gets past a rule', async (stage) => {
  const stores = await startForRules(stage);
  const worker = stores.client('notes');
  const bob = await stores.connect('notes', 'write', BOB);
  const lease = await bob.lease(600, { keepAlive: false });
  await bob.put('notes/bob/1', 'one', { lease });
  await bob.present('notes/bob/here', '');
  await worker.put('notes/ann/kept', 'keep');
  const { revision } = await worker.put('notes/ann/free', 'free');

  const [key, value] = [btoa('notes/bob/1'), btoa('x')];
  const leader = { key, lease: lease.id, name: btoa('notes/bob'), rev: '2' };
  const put = { put: ['notes/bob/1', 'x'] };
  for (const access of ['write', 'admin']) {
    const ann = await stores.connect('notes', access, ANN);
    const writes = [
      () => ann.put('notes/bob/1', 'x'),
      () => ann.put('notes/bob/2', 'x', { ttl: 60 }),
      () => ann.put('notes/bob/1', undefined, { ignoreValue: true }),
      () => ann.put('\uFEFFnotes/ann/1', 'x'),
      () => ann.put('notes/ann/kept', 'x'),
      () => ann.delete('notes/bob/1'),
      () => ann.delete('notes/ann/', { prefix: true }),
      () => ann.take('notes/bob/1'),
      () => ann.increment('notes/bob/n'),
      () => ann.txn({ then: [{ put: ['notes/ann/1', 'x'] }, put] }),
      () => ann.txn({ if: [{ key: 'none', version: 1 }], else: [{ txn: { then: [put] } }] }),
      () => ann.call('kv/txn', { success: [{ requestPut: { key, value } }] }),
      () => ann.call('lease/revoke', { ID: lease.id }),
      () => ann.call('kv/lease/revoke', { ID: lease.id }),
      () => ann.lock('notes/bob/lock', () => {}),
      () => ann.call('lock/lock', { name: btoa('notes/bob/lock') }),
      () => ann.call('lock/unlock', { key }),
      () => ann.call('election/campaign', { name: btoa('notes/bob/lead'), value }),
      () => ann.call('election/proclaim', { leader, value }),
      () => ann.call('election/resign', { leader }),
      () => ann.present('notes/bob/there', ''),
      () => ann.call('kvorum/leave', { key: btoa('notes/bob/here'), id: 'any' }),
    ];
    for (const write of writes) await assert.rejects(write(), DENIED, `${access}: ${write}`);
    for (const path of ['kv/put/', 'kv//put', 'kv/Put', 'kv/%70ut', 'kv/put%3F'])
      await assert.rejects(ann.call(path, { key, value }), path);
    const flag = { key: btoa('notes/ann/free'), value: btoa('bad'), ignore_value: 'false' };
    await assert.rejects(ann.call('kv/put', flag), { code: 3 });

    const token = await stores.token('notes', access, ANN);
    const returning = { key: btoa('notes/bob/here'), id: 'a', resumes: true };
    for (const [path, request] of [
      ['kv/put', { key }],
      ['kvorum/present', returning],
    ]) {
      const { heard } = await stores.socket(token, path, request);
      const { error } = await until('the refusal', () => heard.find((message) => message.error));
      assert.equal(error.code, 7, path);
    }
  }
  const refusal = await stores.act('withoutClaims', 'notes', '/v3/kv/put', JSON.stringify({ key }));
  assert.match(refusal.text, /passes no claims: redeploy it; nothing was written/);
  assert.equal((await worker.get('k')).revision, revision);
});

scene('a put that makes a key expire sooner needs the permission to delete it', async (stage) => {
  const stores = await startForRules(stage);
  const [worker, etcd] = [stores.client('lasting'), await stores.connect('lasting', 'write')];
  const refused = { code: 7, message: /may not make it expire sooner/ };
  const grant = (seconds) => etcd.lease(seconds, { keepAlive: false });
  const lease = await grant(400);
  await etcd.put('title', 'Plan');
  await etcd.put('session', '', { ttl: 600 });
  for (const key of ['title', 'session']) {
    const leader = { key: btoa(key), lease: lease.id, rev: '2' };
    const writes = [
      () => etcd.put(key, '', { ttl: 60 }),
      () => etcd.put(key, undefined, { lease, ignoreValue: true }),
      () => etcd.txn({ then: [{ txn: { then: [{ put: [key, '', { ttl: 2 }] }] } }] }),
      () => etcd.call('election/proclaim', { leader }),
      () => etcd.present(key, ''),
    ];
    for (const write of writes) await assert.rejects(write(), refused, `${key}: ${write}`);
  }
  const queued = `queue/${BigInt(lease.id).toString(16)}`;
  await etcd.put(queued, '', { ttl: 100 });
  await assert.rejects(etcd.call('lock/lock', { name: btoa('queue'), lease: lease.id }), DENIED);
  assert.equal((await worker.get('title')).kvs[0].lease, undefined);

  for (const options of [{ ttl: 600 }, { ttl: 601 }, { ignoreLease: true }, {}])
    await etcd.put('session', '', options);
  const older = await grant(700);
  await until('the lease to age', async () => (await older.timeToLive()) < 698);
  await worker.put('session', '', { ttl: 700 });
  await assert.rejects(etcd.put('session', '', { lease: older }), refused);
  await etcd.put('new', '', { lease });
  await etcd.put('new', 'again', { lease });
  await etcd.present('here', '');
  assert.deepEqual(await times(2, () => etcd.increment('hits', { ttl: 60 })), [1, 2]);
});

scene('a rule may be a method of a class', async (stage) => {
  const etcd = await (await startForRules(stage)).connect('instance', 'write');
  await etcd.put('open/1', '');
  await assert.rejects(etcd.put('closed/1', ''), DENIED);
});

scene('a rule sees the changes that would happen, and gives its reasons', async (stage) => {
  const stores = await startForRules(stage);
  const etcd = await stores.connect('all', 'write', ANN);
  const seen = async () =>
    (await stores.act('checked')).map(({ type, key, value, previous, expires }) =>
      [type, key, value, previous, expires || undefined].map((it) => it ?? '-').join(' '),
    );
  await etcd.put('a', '1');
  const [{ claims, access }] = await stores.act('checked');
  assert.deepEqual([claims, access], [{ user: 'ann' }, 'write']);
  assert.equal((await etcd.put('a', '2', { prevKv: true, ttl: 60 })).prevKv.value, '1');
  await etcd.put('a', undefined, { ignoreValue: true, ignoreLease: true });
  const { succeeded, responses, revision } = await etcd.txn({
    if: [{ key: 'a', value: '1' }],
    then: [{ put: ['never', ''] }],
    else: [{ put: ['b', '3'] }, { get: 'a' }],
  });
  assert.deepEqual([succeeded, responses.length, revision], [false, 2, 5]);
  assert.equal((await etcd.delete('', { prefix: true })).deleted, 2);
  await etcd.delete('missing');
  assert.deepEqual(await seen(), [
    'put a 2 1 true',
    'delete a - 1 -',
    'put a 2 2 true',
    'put b 3 - -',
    'delete a - 2 -',
    'delete b - 3 -',
  ]);
  await stores.client('all').put('from the Worker', '');
  assert.deepEqual(await seen(), []);

  const keys = Array.from({ length: 60 }, (_, at) => `many/${at}`);
  const swap = {
    if: keys.map((key) => ({ key, version: 0 })),
    then: keys.map((key) => ({ put: [key, ''] })),
  };
  assert.equal((await etcd.txn(swap)).succeeded, true);
  await stores.act(
    'burst',
    'all',
    Array.from({ length: 1001 }, (_, at) => ['put', `${at}`, '']),
  );
  await assert.rejects(etcd.delete('app/', { prefix: true }), /at most 1000 keys at once/);

  const ann = stores.kvorum.connect(`${stores.url}/as/ann`);
  stage.others.unshift({ end: () => ann.close() });
  await ann.put('notes/ann/1', 'short');
  assert.equal(await ann.lock('notes/ann/lock', () => 'held'), 'held');
  await (await ann.present('notes/ann/here', '')).leave();
  await assert.rejects(ann.put('notes/ann/1', 'much too long'), /a note has at most 10 characters/);
  await assert.rejects(ann.put('notes/ann/truthy', ''), DENIED);
  for (const name of ['throw', 'async']) {
    const message =
      /^etcdserver: permission denied: the store's rule has failed; the Worker's log has the cause$/;
    await assert.rejects(ann.put(`notes/ann/${name}`, ''), { code: 7, message });
  }
  assert.match(stores.log, /hunter2/);
  assert.deepEqual(await dump(ann), ['notes/ann/1=short']);
  await assert.rejects(
    stores.client('misspelt').get('k'),
    /allow is a function, and not undefined/,
  );
});

scene('a rule is atomic with its write', async (stage) => {
  const stores = await startForRules(stage);
  const etcd = await stores.connect('steps', 'write');
  const write = (value) => etcd.put('n', value).then(Boolean, () => false);
  for (const value of ['1', '2', '3'])
    assert.equal((await times(20, () => write(value))).filter(Boolean).length, 1);
  // The object takes these in one turn, before the member has applied any.
  const won = await stores.act('object', 'steps', 'race', 'n', '4', 20);
  assert.equal(won, 1);
  assert.deepEqual(await stores.act('object', 'steps', 'expireDuringCheck'), [7, '1', 'no value']);
});

scene('a token reads one prefix, and writes another', async (stage) => {
  const stores = await startForRules(stage);
  for (const key of ['room/bob/1', 'secret']) await stores.client('s').put(key, 'x');
  const ann = await stores.connect('s', 'write', { prefix: 'mine/', readPrefix: 'room/' });
  const watch = ann.watch('room/', { prefix: true, revision: 1 });
  for await (const { key } of watch) if (key === 'room/bob/1') break;
  const txn = { if: [{ key: 'room/bob/1', value: 'x' }], then: [{ put: ['mine/1', ''] }] };
  assert.equal((await ann.txn(txn)).succeeded, true);
  assert.equal((await ann.get('mine/', { prefix: true })).count, 1);
  for (const call of [
    () => ann.put('room/bob/1', ''),
    () => ann.put('room/bob/1', '', { ttl: 60 }),
    () => ann.delete('room/', { prefix: true }),
    () => ann.call('lock/lock', { name: btoa('room/lock') }),
    () => ann.present('room/ann', ''),
    () => ann.get('secret'),
    () => ann.get('mine/', { rangeEnd: 'room0' }),
  ])
    await assert.rejects(call(), { code: 7 }, `${call}`);
  for (const more of [
    { claims: { a: 'x'.repeat(2048) } },
    { claims: [] },
    { readPrefix: 1 },
    { readPrefix: 'room/' },
    { readPrefix: '' },
  ])
    await assert.rejects(stores.token('s', 'write', more), { name: 'TypeError' });
});

scene('a put with a ttl is one request, and keeps its place among other writes', async (stage) => {
  const stores = await startForRules(stage);
  const page = (await stores.connect('page', 'write', { prefix: 'a/' })).namespace('a/');
  await page.put('k', '1', { ttl: 600 });
  await page.txn({ then: [5, 600].map((ttl) => ({ put: [`t${ttl}`, '', { ttl }] })) });
  assert.equal((await stores.act('counts', 'page')).calls, 2);
  const [{ lease }] = (await page.get('k')).kvs;
  await page.call('lease/revoke', { ID: lease });
  await stores.act('jump', ['page'], 6000);
  assert.deepEqual(await dump(page), ['t600=']);

  const writes = [
    ['put', 'k', 'a', { ttl: 600 }],
    ['delete', 'k'],
    ['put', 'k', 'b', { ttl: 600 }],
    ['put', 'k', 'c'],
  ];
  assert.deepEqual(await stores.act('burst', 'rpc', writes), [2, 3, 4, 5]);
  assert.deepEqual(await stores.act('object', 'own', 'burst', writes), [2, 3, 4, 5]);
  // Requests of the Worker that share a client cannot share its stub.
  const puts = await times(30, () => stores.act('keptPut', 'kept', 'k'));
  assert.equal(Math.max(...puts.map(({ revision }) => revision)), 31);
});
