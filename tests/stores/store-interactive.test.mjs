// A page with the option `interactive`, and changes of its user.

import assert from 'node:assert/strict';

import { startRooms, view } from '../lib/rooms.mjs';
import { scene } from '../lib/scene.mjs';
import { clientClock } from '../lib/store_clients.mjs';
import { until } from '../lib/until.mjs';

const times = (length, make) => Array.from({ length }, (_, index) => make(index));
const valueOf = async (etcd, key) => (await etcd.get(key)).kvs[0]?.value;
const [interactive, ALL] = [true, { prefix: true }];

scene('writes outlast any outage unsent, and ten minutes if they were sent', async (stage) => {
  const { stores, page } = await startRooms(stage);
  const [jump, admin] = [await clientClock(stores), stores.client('a')];
  const token = () => stores.token('a', 'write');
  const { etcd, network } = await page('a', { interactive, token });
  const keys = view(etcd, 'k/', ALL);
  await keys.shows('');
  for (const [minutes, sum, expected] of [
    [9, '1', 1],
    [600, '2', false],
  ]) {
    network.stall('down');
    const sent = etcd.increment('n').catch(({ notApplied }) => notApplied);
    await until('the increment', async () => (await valueOf(admin, 'n')) === sum);
    Object.assign(network, { isDown: true }).cut();
    await keys.is({ connected: false, pending: 0 });
    etcd.put('k/draft', 'draft');
    etcd.txn({ then: [{ put: ['k/sent', sum] }, { delete: 'k/draft' }] });
    assert.equal(keys.seen.at(-1), `${sum}?`);
    await keys.is({ connected: false, pending: 2 });
    await stores.act('jump', 'a', jump(minutes * 60_000));
    // The write of a new client removes the old receipts.
    await (await page('a')).etcd.put('other', '');
    network.isDown = false;
    await keys.shows(sum);
    assert.deepEqual([await sent, await valueOf(admin, 'n')], [expected, sum]);
  }
  Object.assign(network, { isDown: true }).cut();
  const large = 'x'.repeat(1024 * 1024);
  const put = (options) => etcd.put('large', large, options).catch(({ code }) => code);
  const kept = [...times(100, () => put({ coalesce: true })), ...times(31, () => put())];
  await assert.rejects(etcd.delete('large'), { code: 8, notApplied: true });
  await etcd.close();
  assert.deepEqual(new Set(await Promise.all(kept)), new Set([1]));
});

scene('drags of two tabs end at their last positions under one rate limit', async (stage) => {
  const { page } = await startRooms(stage);
  const scope = { limits: { writesPerSecond: 20, holder: 'ann' } };
  const drag = async (socket, key) => {
    const { etcd } = await page('a', { interactive, socket, scope });
    const puts = times(25, (x) => etcd.put(`${key}`, `${x}`));
    const merged = times(100, (x) => etcd.put(`${key}`, `${x}`, { coalesce: true }));
    await Promise.all([...puts, ...merged, socket && etcd.present(`here/${key}`, '')]);
    const [{ value, version }] = (await etcd.get(`${key}`)).kvs;
    assert.deepEqual([value, version], ['99', 26]);
  };
  await Promise.all([true, true, false].map(drag));
});

scene(
  'a logout ends all that the user has begun, and views go on as the next one',
  async (stage) => {
    const { stores, page } = await startRooms(stage);
    const { setUser } = stores.kvorum;
    for (const socket of [true, false]) {
      const [ann, bob] = ['ann', 'bob'].map((user) => () => stores.token(user + socket, 'write'));
      const { etcd, network } = await page('a', { interactive, socket, token: ann });
      const ends = [];
      const handled = view(etcd, 'k', { onEnd: ({ code }) => ends.push(code) });
      const [plain, idle] = [view(etcd, 'k'), view(etcd.namespace(''), 'k')];
      const presence = await etcd.present('here', '');
      await etcd.put('k', 'secret');
      await Promise.all([handled, plain, idle].map((one) => one.shows('secret')));
      idle.stop();
      let commit;
      const begun = etcd.stm((tx) =>
        new Promise((go) => (commit = go)).then(() => tx.put('k', '')),
      );
      network.stall('up');
      const sent = assert.rejects(etcd.put('k', 'sent'), { code: 14, notApplied: false });
      await stores.token('a');
      const unsent = assert.rejects(etcd.put('k', 'unsent'), { code: 16, notApplied: true });

      setUser(etcd, null);
      assert.deepEqual(
        [handled, plain, idle].filter(({ live }) => live.value),
        [],
      );
      await Promise.all([sent, unsent, assert.rejects(etcd.get('k'), /logged out/)]);
      await until('the end', () => plain.error?.code === 16 && ends.length > 0);
      assert.deepEqual([ends, handled.error, plain.seen.at(-1)], [[16], undefined, 'dropped']);
      assert.ok(presence.signal.aborted);

      network.cut();
      setUser(etcd, { token: bob });
      commit();
      await assert.rejects(begun, { code: 16, notApplied: true });
      await handled.is({ connected: true, pending: 0 });
      assert.equal((await etcd.put('k', 'mine')).revision, 2);
      await handled.shows('mine');
    }
  },
);

scene('each socket asks who the user is, by a token or by a cookie', async (stage) => {
  const { stores, page } = await startRooms(stage);
  let caller;
  let asked;
  const token = async () => {
    const user = caller;
    const signed = user && (await stores.token(user.store, 'write', { claims: user.claims }));
    asked = user;
    return asked === caller ? signed : token();
  };
  const logIn = (store, claims) => stores.act('logIn', (caller = { store, claims }));
  for (const options of [{ route: 'brief/a', token: undefined }, { token }]) {
    await logIn('a', { user: 'ann' });
    const { etcd, network } = await page('a', { interactive, ...options });
    let end;
    const keys = view(etcd, 'k', { onEnd: (error) => (end = error) });
    for (const [store, claims, isOther] of [
      ['a', { user: 'ann', role: 'new' }, false],
      ['a', { user: 'bob' }, true],
      ['b', { user: 'bob' }, true],
    ]) {
      await etcd.put('k', 'mine');
      await keys.shows('mine');
      Object.assign(network, { isDown: true }).cut();
      await keys.is({ connected: false, pending: 0 });
      keys.seen.length = 0;
      const waiting = etcd.put('k', 'late').then(
        () => false,
        ({ notApplied }) => notApplied,
      );
      await logIn(store, claims);
      // An attempt that has the last user's token may still be on its way.
      if (options.token) await until('the next attempt', () => asked === caller);
      network.isDown = false;
      assert.equal(await waiting, isOther);
      await keys.is({ connected: true, pending: 0 });
      assert.equal(keys.seen.includes('dropped'), isOther);
      if (store === 'a') assert.ok(!keys.seen.includes(''));
    }
    if (!options.token) continue;
    caller = null;
    network.cut();
    await until('the logout', () => /logged out/.test(end));
    await logIn('c');
    await etcd.put('k', 'back');
    await keys.shows('back');
  }
});

scene('by HTTP, writes wait once the client has noticed an outage', async (stage) => {
  const { page } = await startRooms(stage);
  const { etcd, network } = await page('a', { interactive, socket: false });
  network.isDown = true;
  await assert.rejects(etcd.put('k', ''), { notApplied: false });
  const puts = Promise.all([etcd.put('k', ''), etcd.put('k', '')]);
  await assert.rejects(etcd.get('k', { signal: AbortSignal.timeout(500) }));
  network.isDown = false;
  assert.deepEqual(await puts, [{ revision: 2 }, { revision: 3 }]);
});

scene("by HTTP, writes outlast a proxy's errors, and a page in place of a token", async (stage) => {
  const { stores, page } = await startRooms(stage);
  const [statuses, pages] = [[522, 500, 522, 429, 429], ['<p>Bad Gateway']];
  const { etcd } = await page('a', {
    interactive,
    socket: false,
    token: () => pages.pop() ?? stores.token('a', 'write'),
    fetch: (...args) =>
      statuses[0] ? new Response('', { status: statuses.shift() }) : fetch(...args),
  });
  await assert.rejects(etcd.put('k', ''), /HTTP 522/);
  assert.deepEqual(await etcd.put('k', ''), { revision: 2 });
});

scene('coalesced puts leave each key a place, and pass no other write', async (stage) => {
  const { etcd } = await (await startRooms(stage)).page('a', { interactive });
  const put = (key) => etcd.put(key, '', { coalesce: key !== 'X' });
  const answers = await Promise.all([...'abababXaa'].map(put));
  assert.equal(answers.map(({ revision }) => revision).join(''), '234545677');
});
