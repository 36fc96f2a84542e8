// Calls refuse what they would otherwise ignore, before they send anything.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { kvorum } from './installed.mjs';

async function open(t) {
  const etcd = await kvorum.open();
  t.after(() => etcd.close());
  return etcd;
}

test('a wrong option is an error that names what was probably meant', async (t) => {
  const etcd = await open(t);
  const lease = await etcd.lease(9);
  const { revision } = await etcd.put('k', 'kept');
  class Misspelt {
    onErrors() {}
  }
  for (const [call, message] of [
    [
      () => etcd.put('k', '', { expirationTtl: 60 }),
      /put has no option expirationTtl.* ttl, in sec/,
    ],
    [() => etcd.put('k', '', { TTL: 60 }), /is ttl$/],
    [() => etcd.put('k', '', { metadata: {} }), /it has .*lease, ttl/],
    [() => etcd.put('k', '', 60), /must be an object/],
    [() => etcd.get('k', {}, () => {}), /get takes 2 arguments/],
    [() => lease.revoke({ signal: AbortSignal.timeout(9) }), /revoke takes no arguments/],
    [() => etcd.get('k', { rev: 99 }), /is revision$/],
    [() => etcd.delete('l', { recursive: true }), /is prefix$/],
    [() => etcd.delete('', { prefix: 'a/' }), /as in \('users\/', { prefix: true }\)/],
    [() => etcd.put('k', '', new Map([['ttl', 9]])), /not an object of the type Map/],
    [() => etcd.get('k', AbortSignal.timeout(9)), /must be an object/],
    [() => etcd.put('k', '', { lease: {} }), /lease is a lease/],
    [() => etcd.put('k', '', { lease: null }), /lease is a lease/],
    [() => etcd.put('k', '', { ignoreLease: 'false' }), /ignoreLease is true or false/],
    [() => etcd.put('k', '', Object.create({ expires: 9 })), /is ttl/],
    [() => etcd.get('k', { limit: '1' }), /limit is a whole number/],
    [() => etcd.take('k', { as: 'json' }), /as is a type with the method decode/],
    [() => etcd.watch('k', new Misspelt()), /is onError$/],
    [() => etcd.live('k', { bytes: true, as: kvorum.json }), /either as or bytes/],
    [() => etcd.txn(new Map([['then', []]])), /must be an object/],
    [() => etcd.txn({ then: [{ delete: ['k', 'l'] }] }), /must be an object/],
    [() => etcd.call('kv/put', new Map()), /the request of call is an object/],
    [() => etcd.lock(undefined, () => {}), /the name of a lock/],
    [() => etcd.lease(), /seconds of a lease/],
    [() => kvorum.open({ dataDir: 'data' }), /is dir$/],
    [() => kvorum.open({ dir: null }), /dir is the path/],
    [() => kvorum.open({ offline: true }), /offline needs both/],
    [() => kvorum.connect('http://a', { user: 'a', password: 1234 }), /and not a number$/],
    [() => etcd.list('a', { prefix: true, rangeEnd: 'b' }), /only one of/],
    [() => etcd.watch('k', { startRevision: 2 }).close(), /is revision$/],
    [() => etcd.lock('l', () => {}, { timeout: 1 }), /is signal$/],
    [() => etcd.lease(9, { keepalive: false }), /is keepAlive$/],
    [() => etcd.txn({ if: [{ key: 'k', version: 0, op: '>' }] }), /condition has no option op/],
    [() => etcd.txn({ then: [{ get: ['k', { as: kvorum.json }] }] }), /no option as/],
    [() => etcd.stm((tx) => tx.put('k', '', { expireIn: 9 })), /is ttl/],
    [() => etcd.stm((tx) => tx.delete('l', { prefix: true })), /it has none/],
  ]) {
    await assert.rejects(async () => call(), { name: 'TypeError', message }, `${call}`);
  }
  assert.equal((await etcd.get('k')).revision, revision);
});

test('undefined means absent, and inherited options apply', async (t) => {
  const etcd = await open(t);
  await etcd.put('k', '', { ttl: undefined, spare: undefined });
  class Options {
    get prefix() {
      return true;
    }
    helper() {}
  }
  assert.equal((await etcd.get('', new Options())).count, 1);
  const watch = etcd.watch('', Object.create({ prefix: true, revision: 1 }));
  const { value } = await watch[Symbol.asyncIterator]().next();
  assert.equal(value.key, 'k');
  assert.equal((await etcd.get('', Object.create({}, { prefix: { value: true } }))).count, 1);
  assert.ok((await etcd.txn({ if: [{ key: 'k', lease: 0 }] })).succeeded);
  // These are the arguments of a listener for a signal of the process.
  await (await etcd.acquire('l')).release('SIGTERM', 15);
});

test('calls that are made of other calls pass only what those take', async (t) => {
  const etcd = await open(t);
  const { signal } = new AbortController();
  await (await etcd.campaign('e', '1', { ttl: 600, signal })).proclaim('2', { signal });
  assert.equal((await etcd.observe('e', { signal, onError() {} }).next()).value.value, '2');
  await etcd.resumeLock('l', (await etcd.acquire('l', { ttl: 600 })).id, { signal });
  assert.equal(await etcd.take('k', { as: kvorum.json, signal }), undefined);
  await etcd.live('', { prefix: true, last: 1 })[Symbol.asyncIterator]().next();
  await etcd.compact(2, { physical: true, signal });
});

test('stm and take lose no bytes that are not text', async (t) => {
  const etcd = await open(t);
  const bytes = Uint8Array.of(255, 0, 1);
  await etcd.put('from', bytes);
  const move = (options) =>
    etcd.stm(async (tx) => {
      tx.put('to', await tx.get('from', options));
      tx.delete('from');
    });
  await assert.rejects(move(), /the value of from is not text in UTF-8: pass { bytes: true }/);
  await move({ bytes: true });
  await assert.rejects(etcd.take('to'), { name: 'TypeError', bytes });
  await etcd.put('to', '{');
  await assert.rejects(etcd.take('to', { as: kvorum.json }), { bytes: Uint8Array.of(123) });
  assert.equal((await etcd.get('', { prefix: true })).count, 0);
});

test('a File gets advice that works', async (t) => {
  const etcd = await open(t);
  const file = new File([Uint8Array.of(255)], 'logo');
  await assert.rejects(etcd.put('k', file), /await file\.arrayBuffer\(\)/);
  await assert.rejects(etcd.put('k', file, { as: kvorum.json }), /arrayBuffer/);
  await etcd.put('k', await file.arrayBuffer());
  assert.deepEqual((await etcd.get('k', { bytes: true })).kvs[0].value, Uint8Array.of(255));
});
