// A transaction that is nested too deeply gets the error of that limit, however deep it is.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { parseRequest } from '../../worker/package/cloudflare/store/calls.js';
import { kvorum } from './installed.mjs';

const LIMIT = { code: 3, message: 'kvorum: transactions nest no deeper than 32' };
const DEPTHS = [33, 49, 51, 256, 257, 100_000];

const nested = (depth, wrap) => Array.from({ length: depth - 1 }).reduce(wrap, {});
const text = (depth) =>
  `${'{"failure":[{"requestTxn":'.repeat(depth - 1)}{}${'}]}'.repeat(depth - 1)}`;

test('each call of the client refuses a transaction that is too deep', async (t) => {
  const etcd = await kvorum.open();
  t.after(() => etcd.close());
  for (const send of [
    (depth) => etcd.txn(nested(depth, (txn) => ({ then: [{ txn }] }))),
    (depth) => etcd.txn(nested(depth, (txn) => ({ else: [{ txn }] }))),
    (depth) => etcd.call('kv/txn', JSON.parse(text(depth))),
    (depth) => etcd.namespace('a/').call('kv/txn', JSON.parse(text(depth))),
  ]) {
    await send(32);
    for (const depth of DEPTHS) await assert.rejects(send(depth), LIMIT, `${send} at ${depth}`);
  }
  const endless = { then: [] };
  endless.then.push({ txn: endless });
  await assert.rejects(etcd.txn(endless), LIMIT);
});

test('a store does not walk a request that is far too deep', () => {
  const deep = text(100_000);
  const withLongNumber = `{"ID":1234567890123456789,${deep.slice(1)}`;
  for (const body of [deep, `{"kvorum_write":${deep}}`, withLongNumber])
    assert.throws(() => parseRequest(body), LIMIT);
});
