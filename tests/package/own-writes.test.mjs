// The order of a client's writes by HTTP, and what `live()` shows of them and of its connection.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { pathToFileURL } from 'node:url';

import { view } from '../lib/rooms.mjs';
import { test } from '../lib/slow.mjs';
import { actAsPage, manualBeats } from '../lib/store_clients.mjs';
import { until } from '../lib/until.mjs';
import { kvorum, project, start } from './installed.mjs';

/** A client whose writes wait in `held`, until the test lets them `apply`, and then `answer`. */
async function holding(t) {
  const cluster = await start(t, { members: 1 });
  const held = [];
  const etcd = kvorum.connect(cluster.endpoints[0], {
    fetch(url, init) {
      if (!/put|deleterange/.test(url)) return fetch(url, init);
      let response;
      const apply = () => (response ??= fetch(url, init));
      const value = atob(JSON.parse(init.body).value ?? '');
      return new Promise((resolve) =>
        held.push({ value, apply, answer: (other) => resolve(other ?? apply()) }),
      );
    },
  });
  t.after(() => etcd.close());
  const sent = (values) => until(values, () => held.map(({ value }) => value).join() === values);
  return { etcd, held, sent, other: cluster.client };
}

test('writes of one key wait for each other, and a newer put may replace one that waits', async (t) => {
  const { etcd, held, sent } = await holding(t);
  const [coalesce, abort] = [{ coalesce: true }, new AbortController()];
  const aborted = () => etcd.put('a/k', 'x', { signal: abort.signal }).catch(({ name }) => name);
  const calls = [
    etcd.put('a/k', '1', coalesce),
    aborted(),
    etcd.namespace('a/').put('k', '2'),
    etcd.put('a/k', '3', coalesce),
    etcd.put('a/k', '4', coalesce),
    etcd.delete('a/k'),
    etcd.put('b', 'b'),
  ];
  abort.abort();
  assert.equal(await calls[1], 'AbortError');
  for (const [index, values] of [
    [0, '1,b'],
    [2, '1,b,2'],
    [3, '1,b,2,4'],
    [4, '1,b,2,4,'],
    [1, '1,b,2,4,'],
  ]) {
    await sent(values);
    held[index].answer();
  }
  const answers = await Promise.all(calls);
  assert.deepEqual([answers[3], answers[4]], [{ revision: 4 }, { revision: 4 }]);
});

test('the deletion of a range keeps its place, and a put without a value replaces none', async (t) => {
  const { etcd, held, sent } = await holding(t);
  const coalesce = true;
  const calls = [
    etcd.put('a/k', '1'),
    etcd.put('a/k', '2', { coalesce }),
    etcd.delete('a/', { prefix: true }),
    etcd.put('a/k', '3', { coalesce }),
    etcd.put('a/k', '', { coalesce, ignoreValue: true }),
  ];
  for (const values of ['1', '1,2', '1,2,', '1,2,,3', '1,2,,3,']) {
    await sent(values);
    held.at(-1).answer();
  }
  await Promise.all(calls);
  const [{ value, version }] = (await etcd.get('a/k')).kvs;
  assert.deepEqual([value, version], ['3', 2]);
});

test('writes with a ttl keep their place if the server has no socket', async (t) => {
  const cluster = await start(t, { members: 1 });
  const sockets = actAsPage({ ends: ({ end }) => t.after(end) });
  const { fetch } = globalThis;
  t.mock.method(globalThis, 'fetch', async (url, init) => {
    if (/"lease":"/.test(init.body)) await sleep(100);
    return fetch(url, init);
  });
  const client = kvorum.connect(cluster.endpoints[0], { socket: true });
  t.after(() => client.close());
  const [etcd, ttl] = [client.namespace('a/'), 600];
  const answers = await Promise.all([
    etcd.put('k', '1', { ttl }),
    etcd.delete('k'),
    etcd.txn({ then: [{ put: ['k', '2', { ttl }] }] }),
    etcd.put('k', '3'),
    etcd.put('k', '4', { ttl }),
  ]);
  assert.equal(sockets.length, 1);
  answers.push(await etcd.put('l', '5', { ttl }));
  assert.deepEqual(
    answers.map(({ revision }) => revision),
    answers.map((_, index) => index + 2),
  );
  const { kvs } = await client.get('a/', { prefix: true });
  assert.equal(`${kvs.map(({ value, lease }) => lease && value)}`, '4,5');
});

test('live() shows own writes at once, without flicker, and takes refused ones back', async (t) => {
  const { etcd, held, sent, other } = await holding(t);
  await other.put('a/k', '0');
  const [own, plain] = [
    view(etcd.namespace('a/'), '', { prefix: true, optimistic: true }),
    view(etcd, 'a/k'),
  ];
  await own.shows('0');
  etcd.put('a/k', '1');
  etcd.put('a/k', '2');
  assert.deepEqual(own.seen, ['0', '1?', '2?']);
  assert.equal((await etcd.get('a/k')).kvs[0].value, '0');
  await plain.is({ connected: true, pending: 2 });
  held[0].apply();
  await plain.shows('1');
  held[0].answer();
  await sent('1,2');
  held[1].answer();
  await own.shows('2');
  const refused = etcd.delete('a', { prefix: true });
  held[2].answer(
    Response.json({ code: 7, message: 'etcdserver: permission denied: closed' }, { status: 403 }),
  );
  await assert.rejects(refused, { reason: 'closed' });
  await own.is({ connected: true, pending: 0 });
  const idle = etcd.delete('a/none');
  held[3].answer();
  await idle;
  await other.put('a/none', '3');
  await own.shows('2,3');
  assert.deepEqual(own.seen, ['0', '1?', '2?', '2', '', '2', '2,3']);
  assert.ok(!plain.seen.join().includes('?'));
});

test('live() keeps the last keys', async (t) => {
  const { client: etcd } = await start(t, { members: 1 });
  for (let number = 10; number < 40; number += 1) await etcd.put(`m/${number}`, `${number}`);
  const chat = view(etcd, 'm/', {
    prefix: true,
    last: 2,
    optimistic: true,
    as: kvorum.number,
  });
  await chat.shows('38,39');
  assert.equal(chat.live.value[0].value, 38);
  await etcd.put('m/40', '40');
  await chat.shows('39,40');
  await etcd.put('m/00', '0');
  await etcd.txn({ then: [{ delete: ['m/20', { rangeEnd: 'm/40' }] }] });
  await chat.shows('19,40');
  assert.deepEqual(chat.seen, ['38,39', '39,40?', '39,40', '19,40']);
  assert.throws(() => etcd.live('m/', { last: 0 }), /last is a whole number/);
});

test('live() ends with the last keys of the server, after any mix of writes', async (t) => {
  const cluster = await start(t, { members: 1 });
  const etcd = kvorum.connect(cluster.endpoints[0]);
  t.after(() => etcd.close());
  let seed = 1;
  const below = (limit) => (seed = (seed * 48_271) % 2_147_483_647) % limit;
  const chat = view(etcd.namespace('m/'), '', { prefix: true, last: 3, optimistic: true });
  const write = () => {
    const [client, number, kind] = [below(2) ? etcd : cluster.client, 10 + below(40), below(12)];
    if (kind > 2) return client.put(`m/${number}`, `${seed}`, { coalesce: kind > 6 });
    return client.delete(`m/${number}`, kind ? {} : { rangeEnd: `m/${number + below(30)}` });
  };
  for (let round = 0; round < 20; round += 1) {
    await Promise.all(Array.from({ length: 12 }, write));
    const { kvs } = await etcd.get('m/', { prefix: true });
    await chat.shows(`${kvs.slice(-3).map(({ value }) => value)}`);
  }
});

test('live() reports a read without an answer, and reads again', async (t) => {
  const cluster = await start(t, { members: 1 });
  const { useTimers } = await import(
    pathToFileURL(join(project.dir, 'node_modules/kvorum/joined/client/time.js'))
  );
  const timers = { now: () => performance.now(), setTimeout, clearTimeout, setImmediate };
  const errors = [];
  // Only the stalled read gives up early: the next one may take its time.
  const shortened = (ms) => (ms === 30_000 && errors.length === 0 ? 50 : ms);
  useTimers({ ...timers, setTimeout: (then, ms) => setTimeout(then, shortened(ms)) });
  t.after(() => useTimers(timers));
  const stall = ({ signal }) =>
    new Promise((_, reject) => (signal.onabort = () => reject(signal.reason)));
  const etcd = kvorum.connect(cluster.endpoints[0], {
    fetch: (url, init) => (errors.length > 0 ? fetch(url, init) : stall(init)),
  });
  t.after(() => etcd.close());
  await view(etcd, 'k', { onError: (error) => errors.push(error) }).shows('');
  assert.match(errors[0].message, /no answer for 30 s/);
});

test('live() notices a stalled server at its only address', async (t) => {
  const cluster = await start(t, { members: 1 });
  const beat = await manualBeats({ project });
  let probes = 0;
  const etcd = kvorum.connect(cluster.endpoints[0], {
    fetch: (url, init) => fetch(url, init).finally(() => (probes += /count_only/.test(init.body))),
  });
  t.after(() => etcd.close());
  const errors = [];
  const keys = view(etcd, 'k', { onError: (error) => errors.push(error) });
  await keys.shows('');
  await etcd.put('k', '1');
  await keys.shows('1');
  for (let count = 1; count <= 4; count += 1) {
    beat();
    await until('a probe', () => probes === count);
  }
  assert.deepEqual(errors, []);
  await cluster.freeze(cluster.members[0].name);
  await until('the stall to show', () => beat() >= 0 && !keys.status.connected);
  await cluster.thaw(cluster.members[0].name);
  await cluster.client.put('k', '2');
  await keys.shows('2');
  await keys.is({ connected: true, pending: 0 });
});
