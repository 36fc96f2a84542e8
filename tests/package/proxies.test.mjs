// The client, and all that it returns, in Vue's reactive state.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { reactive, ref } from 'vue';

import { kvorum, start } from './installed.mjs';

const inRef = (value) => ref(value).value;
const first = async (iterable) => {
  for await (const item of inRef(iterable)) return item;
  return undefined;
};

test('the client and what it returns work in ref() and reactive()', async (t) => {
  const state = reactive({ etcd: await kvorum.open() });
  const { etcd } = state;
  t.after(() => etcd.close());

  const lease = inRef(await etcd.lease(60));
  await inRef(etcd.namespace('a/')).put('1', '7', reactive({ lease }));
  assert.ok((await lease.timeToLive()) > 0 && !lease.signal.aborted);

  const options = { prefix: true, revision: 2 };
  assert.equal((await first(etcd.list('a/', options))).value, '7');
  assert.equal((await first(etcd.watch('a/', options))).value, '7');
  assert.equal((await first(etcd.watch('a/', { ...options, as: kvorum.number }))).value, 7);
  assert.equal((await first(etcd.live('a/1')))[0].value, '7');
  assert.equal(await etcd.stm((tx) => inRef(tx).get('a/1')), '7');

  const lock = inRef(await etcd.acquire('lock'));
  assert.ok((await etcd.txn({ if: [lock.held] })).succeeded);
  await lock.release();
  await etcd.lock('lock', (held) => inRef(held).signal.throwIfAborted());

  const leadership = inRef(await etcd.campaign('election', 'one'));
  await leadership.proclaim('two');
  assert.equal((await first(etcd.observe('election'))).value, 'two');
  await leadership.resign();

  await inRef(await etcd.present('here', '')).leave();
  await lease.revoke();
});

test('a clock and a cluster for tests work in ref()', async (t) => {
  const clock = inRef(new kvorum.Clock());
  await clock.advance(5);
  assert.equal(clock.now(), 5);
  const cluster = inRef(await start(t, { members: 1 }));
  await cluster.connect().put('a', '1');
});
