// Work that has ended leaves nothing behind: on the caller's signal, on the client, or on the network.

import assert from 'node:assert/strict';
import { getEventListeners, once } from 'node:events';
import { createServer } from 'node:http';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { until } from '../lib/until.mjs';
import { kvorum } from './installed.mjs';

/** A client of a server that only `handle` plays. */
async function clientOf(t, handle) {
  const server = createServer(handle).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const etcd = kvorum.connect(`http://127.0.0.1:${server.address().port}`);
  t.after(async () => {
    await etcd.close();
    server.closeAllConnections();
    server.close();
  });
  return etcd;
}

const answer = (_, response) => response.end('{"header":{"revision":"1"}}');

// A runtime keeps a signal of `AbortSignal.timeout` or `AbortSignal.any` while it has a listener.
test('calls leave no listener on their signal', async (t) => {
  const etcd = await clientOf(t, answer);
  const { signal } = new AbortController();
  await Promise.all([etcd.get('a', { signal }), etcd.put('b', '', { signal })]);
  for await (const kvs of etcd.live('a', { signal })) if (kvs) break;
  await until('no listener', () => getEventListeners(signal, 'abort').length === 0);
});

test('a signal ends a call after other calls with it have ended', async (t) => {
  const etcd = await clientOf(t, (request, response) => {
    if (request.url === '/v3/kv/range') answer(request, response);
  });
  const controller = new AbortController();
  const { signal } = controller;
  await etcd.get('before', { signal });
  const unanswered = etcd.status({ signal });
  await etcd.get('meanwhile', { signal });
  controller.abort(new Error('enough'));
  await assert.rejects(unanswered, { message: 'enough' });
});

test('a watch closes a response that is not JSON', async (t) => {
  const responses = [];
  const etcd = await clientOf(t, (_, response) => {
    responses.push(response);
    response.write('<html>\n');
  });
  etcd.watch('key');
  await until('the end of the first response', () => responses[0].closed);
});

test('a watch whose key is refused does not fail again when the client closes', async (t) => {
  const etcd = await clientOf(t, answer);
  assert.throws(() => etcd.watch(5), TypeError);
  // The test runner fails a test with an unhandled rejection.
  await Promise.all([etcd.put('key', ''), etcd.close()]);
  await setImmediate();
});
