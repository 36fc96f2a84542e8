// Which writes of a client wait for each other, on each kind of transport, and what their errors say.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { setImmediate as nextTurn } from 'node:timers/promises';

import { Client } from '../../worker/package/client/client.js';
import { EtcdError } from '../../worker/package/client/error.js';
import { clientTime, seededRandom } from '../../worker/package/client/time.js';
import { seeds } from '../lib/seeds.mjs';
import { enableUsers, kvorum, project } from './installed.mjs';

/** A client whose requests stay in `sent` until the test answers them. */
function scripted(t, { url, ...capabilities } = {}) {
  const [clock, sent] = [new kvorum.Clock(), []];
  const call = (path, request, signal) =>
    new Promise((answer, refuse) => sent.push({ path, request, signal, answer, refuse }));
  const way = { call, close() {}, url, capabilities };
  const etcd = new Client(way, undefined, clientTime(clock, 1));
  t.after(() => Client.abandon(etcd));
  const nameOf = ({ path, request }) => atob(request.value ?? '') || path.split('/').pop();
  /** Answers all requests, and returns those that were under way together. */
  const rounds = async () => {
    const names = [];
    for (await nextTurn(); sent.length > 0; await nextTurn()) {
      names.push(sent.map(nameOf).join());
      for (const { answer } of sent.splice(0)) answer({ ID: '7', kvorum_increment: '1' });
    }
    return names.join(' ');
  };
  return { etcd, way, clock, sent, rounds };
}

for (const seed of seeds(20)) {
  test(`a write is sent exactly when no earlier one conflicts with it, seed ${seed}`, async (t) => {
    const { etcd, sent } = scripted(t);
    const random = seededRandom(`${seed}`);
    const below = (end) => Math.floor(random() * end);
    const span = (from = below(9)) => '012345678'.slice(from, from + (below(6) ? 1 : 3));
    const options = (keys) => (keys[1] ? { rangeEnd: `${Number(keys.at(-1)) + 1}` } : {});
    const affects = (a, b) => [...a.changes].some((key) => (b.changes + b.compares).includes(key));
    const sentOf = ({ id }) => sent.find(({ request }) => request.compare[0].version === id);
    const pending = [];
    for (let id = 0; id < 1500; id += 1) {
      if (below(12) >= pending.length) {
        const [changes, compares, abort] = [span(), span(), new AbortController()];
        const condition = { key: compares[0], ...options(compares), version: id };
        const then = [{ delete: [changes[0], options(changes)] }];
        etcd.txn({ if: [condition], then }, { signal: abort.signal }).catch(() => {});
        pending.push({ id, changes, compares, abort });
      } else {
        const [write] = pending.splice(below(pending.length), 1);
        if (sentOf(write)) sentOf(write).answer({});
        else write.abort.abort();
      }
      await nextTurn();
      for (const [index, write] of pending.entries()) {
        const waits = pending
          .slice(0, index)
          .some((one) => affects(one, write) || affects(write, one));
        assert.equal(!sentOf(write), waits, `write ${write.id} at step ${id}`);
      }
    }
  });
}

test('a transport that keeps order pipelines, except around several steps and deletions', async (t) => {
  const { etcd, rounds } = scripted(t, { order: 'calls' });
  for (const value of '12345') etcd.put('k', value, { ttl: value === '3' ? 9 : undefined });
  etcd.delete('k');
  etcd.take('k');
  assert.equal(await rounds(), '1,2 grant 3 4,5 deleterange,deleterange');
});

test("a store's increments go together, and reads and renewals never wait", async (t) => {
  const { etcd, rounds } = scripted(t, { isStore: true });
  etcd.put('n', '1', { lease: '7' });
  etcd.increment('n');
  etcd.increment('n');
  etcd.put('n', '2');
  etcd.get('n');
  etcd.call('lease/keepalive', { ID: '7' });
  assert.equal(await rounds(), '1,range,keepalive txn,txn 2');
});

test('the release of a lock waits for the writes that count on it', async (t) => {
  const { etcd, rounds } = scripted(t);
  for (const key of 'ab')
    etcd.txn({ if: [{ key: 'lock/ff', createRevision: 2 }], then: [{ put: [key, ''] }] });
  etcd.call('lease/revoke', { ID: '255' });
  assert.equal(await rounds(), 'txn,txn revoke');
});

test('writes keep their order when a socket comes or goes, and when they are sent again', async (t) => {
  const { etcd, way, sent, rounds, clock } = scripted(t);
  etcd.put('a', '1');
  way.capabilities.order = 'serial';
  etcd.put('b', '2');
  etcd.put('c', '3');
  assert.equal(await rounds(), '1 2,3');
  for (const key of 'abc') etcd.put(key, key);
  way.capabilities.order = undefined;
  for (const { refuse } of sent.splice(0).reverse())
    refuse(new EtcdError(14, '', { unsent: true }));
  etcd.put('d', 'd');
  await clock.advance(1);
  assert.equal(await rounds(), 'a b c d');
});

test('a put is not replaced if another write counts on it', async (t) => {
  const { etcd, rounds } = scripted(t);
  const put = (value, options) => etcd.put('k', value, { coalesce: true, ...options });
  [...'123'].forEach((value) => put(value));
  etcd.txn({ if: [{ key: 'k', value: '3' }], then: [{ put: ['other', ''] }] });
  put('4', { lease: '7' });
  put('5', { ignoreLease: true });
  assert.equal(await rounds(), '1 3 txn 4 5');
});

test('a write that waits keeps the bytes that it was given', async (t) => {
  const { etcd, rounds } = scripted(t);
  const value = Buffer.alloc(1);
  for (const text of '123') etcd.put('k', value.fill(text));
  assert.equal(await rounds(), '1 2 3');
});

test('a stalled write fails before the next one goes, and a large one gets more time', async (t) => {
  for (const [value, ms] of [
    ['1', 10_000],
    ['x'.repeat(600_000), 70_000],
  ]) {
    const { etcd, clock, sent } = scripted(t, { url: '' });
    const stalled = assert.rejects(etcd.put('k', value), { code: 14, notApplied: false });
    etcd.put('k', '2');
    await clock.advance(ms - 1);
    assert.equal(sent.length, 1);
    await clock.advance(1);
    await stalled;
    assert.deepEqual(
      sent.map(({ signal }) => signal.aborted),
      [true, false],
    );
  }
});

test('a waiter that gives up has counted towards a stall', async (t) => {
  const { etcd, clock, sent } = scripted(t);
  const abort = new AbortController();
  for (const signal of [undefined, abort.signal]) etcd.put('k', '', { signal }).catch(() => {});
  await clock.advance(9000);
  abort.abort();
  etcd.put('k', '');
  await clock.advance(1000);
  assert.equal(sent.length, 2);
});

test('the next user gets neither the initial keys nor those of a failed view', async (t) => {
  const etcd = kvorum.connect('http://127.0.0.1', {
    fetch: () => new Response('', { status: 403 }),
  });
  t.after(() => etcd.close());
  const initial = [{ key: 'k', value: 'secret' }];
  const [live, drop] = [etcd.live('k', { initial }), t.mock.fn()];
  await new Promise((fail) => live.subscribe(() => {}, fail, drop));
  assert.throws(() => kvorum.setUser(etcd, { user: 'bob' }), /password/);
  await assert.rejects(etcd.get('k'), /logged out/);
  assert.deepEqual(
    [drop.mock.callCount(), live.value, etcd.live('k', { initial }).value],
    [2, [], []],
  );
});

test('a write that is aborted during the probe after an outage is not sent', async (t) => {
  const [abort, paths] = [new AbortController(), []];
  const fetch = (url) => {
    if (paths.push(url.split('/').pop()) === 1) return new Response('', { status: 503 });
    abort.abort();
    return Response.json({});
  };
  const etcd = kvorum.connect('http://127.0.0.1', { interactive: true, socket: false, fetch });
  t.after(() => etcd.close());
  await assert.rejects(etcd.put('k', ''), { code: 14 });
  await assert.rejects(etcd.put('k', '', { signal: abort.signal }), { name: 'AbortError' });
  await etcd.delete('k');
  assert.equal(paths.join(), 'put,range,deleterange');
});

test('a long queue fails nothing, and warns once', async (t) => {
  const { etcd, clock, sent } = scripted(t, { url: '' });
  const warn = t.mock.method(console, 'warn', () => {}).mock;
  const puts = Array.from({ length: 30 }, () => etcd.put('k', ''));
  for (const [index, put] of puts.entries()) {
    await clock.advance(1000);
    if (index < 3) assert.equal(warn.callCount(), 0);
    sent.pop().answer({});
    await put;
  }
  assert.match(warn.calls.map((call) => call.arguments).join('\n'), /^.*coalesce.*$/);
});

test('an error says that its write was not applied only if that is certain', async (t) => {
  const { etcd, sent } = scripted(t, { url: '' });
  for (const [code, message, notApplied] of [
    [7, 'etcdserver: permission denied', true],
    [8, 'etcdserver: too many requests', true],
    [8, 'etcdserver: mvcc: database space exceeded', false],
    [8, 'kvorum: the write was applied, but this member has no memory', false],
    [14, 'etcdserver: request timed out', false],
  ]) {
    const put = etcd.put('k', '');
    sent.pop().refuse(new EtcdError(code, message));
    await assert.rejects(put, { code, message, notApplied });
  }
  etcd.put('k', '');
  const waiting = assert.rejects(etcd.put('k', ''), { code: 1, notApplied: true });
  await etcd.close();
  await waiting;
});

for (const [name, start] of Object.entries({
  'in memory': () => kvorum.open(),
  'with three members': () => kvorum.open({ members: 3, threads: false }),
  'with a login': () => kvorum.open({ user: 'root', password: 'secret' }),
  'in a directory': () => kvorum.openStore({ dir: join(project.dir, 'ordered') }),
})) {
  test(`all kinds of writes apply in the order of their calls: ${name}`, async (t) => {
    const etcd = await start();
    t.after(() => etcd.close());
    if (name === 'with a login') await enableUsers(etcd);
    const round = () => {
      etcd.put('k', '1');
      const first = etcd.take('k');
      etcd.put('k', '2', { ttl: 600 });
      etcd.txn({ if: [{ key: 'k', value: '2' }], then: [{ put: ['k', '3'] }] });
      const sum = etcd.increment('k');
      etcd.delete('', { prefix: true });
      return Promise.all([first, sum, etcd.increment('k')]);
    };
    for (const results of await Promise.all([round(), round(), round()]))
      assert.deepEqual(results, ['1', 4, 1]);
  });
}

test('puts share the lane of a leader, and all other writes wait', async (t) => {
  const { etcd, way, rounds } = scripted(t, { order: 'puts', putLane: 'first' });
  for (const value of '12') etcd.put('k', value);
  way.capabilities.putLane = 'second';
  for (const value of '34') etcd.put('k', value);
  etcd.txn({ then: [{ put: ['k', ''] }] });
  etcd.put('k', '5');
  assert.equal(await rounds(), '1,2 3,4 txn 5');
});

for (const seed of seeds(2)) {
  test(`pipelined puts of three members keep their order while the leader moves, seed ${seed}`, async (t) => {
    const [clock, random] = [new kvorum.Clock(), seededRandom(`${seed}`)];
    const etcd = await kvorum.open({ members: 3, seed, clock });
    t.after(() => etcd.close());
    const [members, puts] = [await etcd.members(), []];
    for (let round = 0; round < 6; round += 1) {
      const { leaderId } = await etcd.status();
      const others = members.filter(({ id }) => id !== leaderId);
      const targetID = others[Math.floor(2 * random())].id;
      const moved = etcd.call('maintenance/transfer-leadership', { targetID });
      for (let count = 0; count < 100; count += 1) {
        puts.push(etcd.put('k', ''));
        if (random() < 0.2) await nextTurn();
      }
      await clock.advanceUntil(Promise.all([moved, ...puts]));
    }
    const revisions = (await Promise.all(puts)).map(({ revision }) => revision);
    assert.deepEqual(
      revisions,
      revisions.toSorted((a, b) => a - b),
    );
  });
}

test('a transaction is applied although the revocation of its unused lease is unsent', async (t) => {
  const { etcd, sent } = scripted(t, { url: 'http://server' });
  const outcome = etcd.txn({ then: [{ put: ['a', ''] }], else: [{ put: ['b', '', { ttl: 9 }] }] });
  for (const answer of [{ ID: '7' }, { succeeded: true }]) {
    await nextTurn();
    sent.shift().answer(answer);
  }
  await nextTurn();
  assert.equal(sent[0].path, '/v3/lease/revoke');
  sent[0].refuse(new EtcdError(14, 'connection refused', { unsent: true }));
  await nextTurn();
  await Promise.all([assert.rejects(outcome, { notApplied: false }), Client.abandon(etcd)]);
});
