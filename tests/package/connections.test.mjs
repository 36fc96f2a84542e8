// Clients that stay: slow watchers, idle connections, many renewals, and locks that are lost.

import assert from 'node:assert/strict';

import { need } from '../lib/env.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

/** Runs a script that has `etcd`, which listens. The script checks with `assert`. */
async function check(stage, script) {
  const project = await Project.create(stage.dir);
  assert.equal(
    await project.run(`
    import assert from 'node:assert/strict';
    import { execFile } from 'node:child_process';
    import { once } from 'node:events';
    import http from 'node:http';
    import http2 from 'node:http2';
    import net from 'node:net';
    import { setTimeout as sleep } from 'node:timers/promises';
    import { promisify } from 'node:util';
    import { connect, open } from 'kvorum';
    const etcd = await open({ listen: 'http://127.0.0.1:0' });
    const until = async (holds) => { while (!await holds()) await sleep(10); };
    ${script}
    await etcd.close();
    console.log('done');
  `),
    'done\n',
  );
}

scene('a slow watcher goes on from the history, or hears that it is compacted', (stage) =>
  check(
    stage,
    `
  const PUTS = 40;
  const watch = async () => {
    const request = http.request(etcd.url + '/v3/watch', { method: 'POST' });
    const [response] = await once(request.end('{"create_request":{"key":"aw=="}}'), 'response');
    await once(response, 'readable');
    return response;
  };
  const read = async (response) => {
    let [rest, version] = ['', 0];
    for await (const bytes of response) {
      const lines = (rest + bytes).split('\\n');
      rest = lines.pop();
      for (const { result } of lines.map((line) => JSON.parse(line))) {
        if (result.canceled) return Number(result.compact_revision);
        for (const { kv } of result.events ?? []) assert.equal(Number(kv.version), version += 1);
        if (version === PUTS) return 0;
      }
    }
  };
  const [slow, tooSlow, own] = [await watch(), await watch(), etcd.watch('k')];
  await own.ready;
  for (let put = 0; put < PUTS; put += 1) await etcd.put('k', 'v'.repeat(1e6));
  assert.equal(await read(slow), 0);
  await etcd.compact(PUTS + 1);
  assert.equal(await read(tooSlow), PUTS + 1);
  await assert.rejects(async () => { for await (const event of own) assert.ok(event); }, /compacted/);
`,
  ),
);

scene('a port keeps idle connections, takes many renewals, and is in the member list', (stage) =>
  check(
    stage,
    `
  const idle = net.connect(new URL(etcd.url).port, '127.0.0.1');
  const ask = () => idle.write('GET /version HTTP/1.1\\r\\nHost: a\\r\\n\\r\\n') && once(idle, 'data');
  await ask();
  const rested = sleep(7000);

  const RENEWALS = 30_000;
  await etcd.lease(60, { id: '7', keepAlive: false });
  const session = http2.connect(etcd.url);
  const stream = session.request({ ':method': 'POST', ':path': '/etcdserverpb.Lease/LeaseKeepAlive' });
  const trailers = once(stream, 'trailers');
  stream.end(Buffer.alloc(7 * RENEWALS, Buffer.from([0, 0, 0, 0, 2, 8, 7])));
  const answers = Buffer.concat(await stream.toArray());
  assert.equal((await trailers)[0]['grpc-status'], '0');
  assert.equal(answers.length, RENEWALS * (5 + answers.readUInt32BE(1)));
  session.close();

  const args = ['--endpoints', etcd.url, 'member', 'list', '-w', 'json'];
  const { stdout } = await promisify(execFile)(${JSON.stringify(need('ETCDCTL'))}, args);
  for (const members of [JSON.parse(stdout).members, await connect(etcd.url).members(), await etcd.members()]) {
    assert.deepEqual(members.map((member) => member.clientURLs), [[etcd.url]]);
  }

  await rested;
  assert.equal(idle.readyState, 'open');
  await ask();
  idle.destroy();
`,
  ),
);

scene('a lock that is lost says so, and a waiter without its key gets none', (stage) =>
  check(
    stage,
    `
  const keys = async () => (await etcd.get('l/', { prefix: true, sortBy: 'create', order: 'ascend' })).kvs;
  let waiter;
  await assert.rejects(etcd.lock('l', async ({ key, signal }) => {
    waiter = assert.rejects(etcd.lock('l', () => assert.fail('it has no key')), /session is expired/);
    await until(async () => (await keys()).length === 2);
    await etcd.delete((await keys())[1].key);
    const lost = once(signal, 'abort');
    await etcd.delete(key);
    await lost;
  }, { ttl: 600 }), { kind: 'LockLost' });
  await waiter;

  // A server that hangs renews nothing.
  const hangs = (url, init) => (url.endsWith('keepalive')
    ? once(init.signal, 'abort').then(() => init.signal.throwIfAborted()) : fetch(url, init));
  const lease = await connect(etcd.url, { fetch: hangs }).lease(2);
  await once(lease.signal, 'abort');
`,
  ),
);
