// A write that its caller's HTTP client sends twice. The rows for Cloudflare are in tests/stores.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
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

/** Gives this process the `navigator` of another runtime. Returns a function that undoes that. */
function asRuntime(userAgent) {
  const own = Object.getOwnPropertyDescriptor(globalThis, 'navigator') ?? { value: undefined };
  const value = userAgent && { userAgent };
  Object.defineProperty(globalThis, 'navigator', { value, configurable: true });
  return () => Object.defineProperty(globalThis, 'navigator', own);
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
  stage.ends({ end: asRuntime(BROWSER) });
  const asAnotherMember = async (...request) => {
    const answer = await (await at(url)(...request)).json();
    return Response.json({ ...answer, header: { ...answer.header, member_id: '1' } });
  };
  const connect = (fetch) => kvorum.connect(url, { fetch });
  const route = () => moving(at(url), () => asAnotherMember);
  await checkSwaps(connect, at(url), { moved: [route, false] }, ['increment', 'stm']);
});

const BROWSER = 'Mozilla/5.0';
const ON_K = [{ key: 'k', value: 'old' }];
const PUTS_K = { if: ON_K, then: [{ put: ['k', 'new'] }] };

/** A runtime, a txn that fails, whether others write meanwhile, and whether that is certain. */
const FAILURES = [
  [undefined, PUTS_K, true, true],
  ['Node.js/22', PUTS_K, true, true],
  ['Cloudflare-Workers', PUTS_K, true, true],
  ['Deno/2.9.0', PUTS_K, true, false],
  ['Bun/1.3.11', PUTS_K, true, false],
  [BROWSER, PUTS_K, true, false],
  [BROWSER, PUTS_K, false, true],
  [BROWSER, { if: ON_K, then: [{ put: ['other', 'new'] }, { get: 'k' }] }, true, true],
  [BROWSER, { if: ON_K, then: [{ delete: 'other' }] }, true, true],
  [BROWSER, { if: ON_K, then: [{ delete: ['', { prefix: true }] }] }, true, false],
  [BROWSER, { if: ON_K, then: [{ txn: PUTS_K }] }, true, false],
];

test('a condition fails at any member of etcd, unless a copy may have made it false', async (t) => {
  for (const [userAgent, swap, isBusy, isCertain] of FAILURES) {
    const restore = asRuntime(userAgent);
    let member = 0;
    const fetch = async () =>
      Response.json({ header: { member_id: `${++member}`, revision: `${isBusy ? member : 1}` } });
    const etcd = kvorum.connect('http://127.0.0.1', { fetch });
    t.after(() => etcd.close());
    await etcd.get('k');
    const outcome = await etcd
      .txn(swap)
      .then(
        ({ succeeded }) => succeeded,
        ({ kind }) => kind,
      )
      .finally(restore);
    assert.equal(outcome, isCertain ? false : 'NoAnswer', JSON.stringify([userAgent, swap]));
  }
});

test("with Node's own fetch, a swap that never finds its process runs at any", async (t) => {
  let process = 0;
  const members = createServer(async (request, response) => {
    const isBound = (await json(request)).kvorum_request.split(',').length > 3;
    response.end(JSON.stringify(isBound ? { kvorum_process: ++process } : { header: {} }));
  });
  await once(members.listen(0, '127.0.0.1'), 'listening');
  const etcd = kvorum.connect(`http://127.0.0.1:${members.address().port}`);
  t.after(() => etcd.close().finally(() => members.close().closeAllConnections()));
  assert.equal((await etcd.txn(PUTS_K)).succeeded, false);
});

test('a swap leaves a connection that a load balancer keeps with another process', async (t) => {
  t.after(asRuntime('Bun/1.3.11'));
  const members = createServer(async (request, response) => {
    const wanted = (await json(request)).kvorum_request.split(',')[3];
    // The process 2 has answered the question, on a connection that is busy since then.
    const process = wanted === '0' ? 2 : request.socket.process;
    const isRun = wanted === `${process}`;
    response.end(JSON.stringify(isRun ? { header: {} } : { kvorum_process: process }));
  });
  let connections = 0;
  members.on('connection', (socket) => (socket.process = ++connections > 3 ? 2 : 1));
  await once(members.listen(0, '127.0.0.1'), 'listening');
  const etcd = kvorum.connect(`http://127.0.0.1:${members.address().port}`);
  t.after(() => etcd.close().finally(() => members.close().closeAllConnections()));
  assert.equal((await etcd.txn(PUTS_K)).succeeded, false);
});

test('after a failover, a refusal may be that of the copy of an applied write', async () => {
  for (const [code, message, kind] of [
    [14, 'no member of cluster "a" is here, so nothing was sent', 'NoMember'],
    [14, 'etcdserver: no leader', 'NoLeader'],
    [15, 'etcdserver: corrupt cluster', 'Corrupt'],
  ]) {
    const fetch = async () => Response.json({ code, message }, { status: 503 });
    const etcd = kvorum.connect('http://127.0.0.1:1', { fetch });
    await assert.rejects(etcd.put('key', ''), { kind, notApplied: false });
    await assert.rejects(etcd.delete('key', { prevKv: true }), { kind, notApplied: false });
    await etcd.close();
  }
});
