// A write that its caller's HTTP client sends twice.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Code } from '../../worker/package/client/error.js';
import { Repeats } from '../../worker/package/http/repeats.js';
import { checkRepeats } from '../lib/repeats.mjs';
import { kvorum } from './installed.mjs';

const PUT = { path: '/v3/kv/put', body: '{"kvorum_request":"1","key":"aw=="}' };
const mustNotRun = () => assert.fail('a copy has run');

test('a member in Node applies a repeated write once', async (t) => {
  const etcd = await kvorum.open({ listen: 'http://127.0.0.1:0' });
  t.after(() => etcd.close());
  await checkRepeats(etcd.url);
});

test('another user does not get the answer to a write', async () => {
  const repeats = new Repeats();
  for (const token of ['ann', 'bo', undefined]) {
    const answer = { code: 0, text: `${token}` };
    assert.deepEqual(await repeats.once({ ...PUT, token }, async () => answer), answer);
  }
  assert.equal((await repeats.once({ ...PUT, token: 'bo' }, mustNotRun)).text, 'bo');
});

test('the copies of an abandoned write have an unknown outcome', async () => {
  const [repeats, caller] = [new Repeats(), new AbortController()];
  const { signal } = caller;
  const canceled = new Promise((resolve) => {
    signal.onabort = () => resolve({ code: Code.Canceled, text: 'context canceled' });
  });
  repeats.once({ ...PUT, signal }, () => canceled);
  const copy = repeats.once(PUT, mustNotRun);
  caller.abort();
  assert.equal((await copy).code, Code.Unavailable);
  assert.equal((await repeats.once(PUT, mustNotRun)).code, Code.Unavailable);
});
