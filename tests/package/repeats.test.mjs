// A write that its caller's HTTP client sends twice. The rows for Cloudflare are in tests/stores.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { test } from 'node:test';

import { startEtcd } from '../lib/etcd.mjs';
import { at, checkRepeats, checkSwaps, checkSwapsAt, moving } from '../lib/repeats.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { enableUsers, kvorum, start } from './installed.mjs';

async function listening(t) {
  const etcd = await kvorum.open({ listen: 'http://127.0.0.1:0' });
  t.after(() => etcd.close());
  return etcd;
}

const put = (url, init) =>
  fetch(`${url}/v3/kv/put`, {
    method: 'POST',
    body: '{"kvorum_request":"1","key":"aw=="}',
    ...init,
  });

test('a member in Node applies a repeated write once', async (t) => {
  await checkRepeats((await listening(t)).url);
});

test('another user does not get the answer to a write', async (t) => {
  const etcd = await listening(t);
  await enableUsers(etcd);
  const { token } = await etcd.call('auth/authenticate', { name: 'root', password: 'secret' });
  const statuses = [];
  for (const headers of [{ Authorization: token }, { Authorization: 'another' }, {}])
    statuses.push((await put(etcd.url, { headers })).status);
  assert.deepEqual(statuses, [200, 401, 400]);
});

test('the copy of a write of unknown outcome does not run', async (t) => {
  const cluster = await start(t, { members: 1 });
  const [url] = cluster.endpoints;
  await cluster.loseAnswer('k');
  assert.deepEqual([(await put(url)).status, (await put(url)).status], [503, 503]);
  assert.equal((await cluster.client.get('k')).kvs[0].version, 1);
});

test('swaps at members in Node', async (t) => {
  const [a, b] = (await start(t, { members: 2 })).endpoints;
  await checkSwapsAt(kvorum, at(a), at(b));
});

scene('swaps at servers', async (stage) => {
  const [a, b] = await stage.servers(['a', 'b']);
  await until('a leader', async () => (await put(a.url, { body: '{"key":"aw=="}' })).ok);
  await checkSwapsAt(kvorum, at(a.url), at(b.url));
});

scene('swaps at a server that restarts', async (stage) => {
  const [server] = await stage.servers(['a']);
  const restart = async () => {
    await server.kill();
    await server.start();
    return at(server.url);
  };
  const etcd = kvorum.connect(server.url, { fetch: moving(at(server.url), restart) });
  stage.ends({ end: () => etcd.close() });
  await assert.rejects(etcd.increment('n'), { notApplied: false });
  assert.equal((await etcd.get('n')).kvs[0].value, '1');
});

scene('a failed swap at another member of etcd has an unknown outcome', async (stage) => {
  const { url } = await startEtcd(stage);
  const asAnotherMember = async (...request) => {
    const answer = await (await at(url)(...request)).json();
    return Response.json({ ...answer, header: { ...answer.header, member_id: '1' } });
  };
  const connect = (fetch) => kvorum.connect(url, { fetch });
  const route = () => moving(at(url), () => asAnotherMember);
  await checkSwaps(connect, at(url), { moved: [route, false] }, ['increment', 'stm']);
});

test("with Node's own fetch, a condition may fail at any member of etcd", async (t) => {
  let member = 0;
  const etcds = createServer((request, response) => {
    request.resume();
    response.end(JSON.stringify({ header: { member_id: `${(member += 1)}`, revision: '1' } }));
  });
  await once(etcds.listen(0, '127.0.0.1'), 'listening');
  const etcd = kvorum.connect(`http://127.0.0.1:${etcds.address().port}`);
  t.after(() => etcd.close().finally(() => etcds.close().closeAllConnections()));
  await etcd.get('k');
  const swap = { if: [{ key: 'k', value: 'old' }], then: [{ put: ['k', 'new'] }] };
  assert.equal((await etcd.txn(swap)).succeeded, false);
});
