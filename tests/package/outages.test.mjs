// Locks and leases of a client whose server is away for a while.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { kvorum, project } from './installed.mjs';

const load = (name) =>
  import(pathToFileURL(join(project.dir, 'node_modules/kvorum/joined/client', name)));
const [{ Client }, { clientTime }] = await Promise.all([load('client.js'), load('time.js')]);
const unavailable = () => Promise.reject(new kvorum.EtcdError(14, 'away'));

/**
 * A client on a test's clock, with a server that has one waiter in each queue. `faults` has what
 * the server does instead for a path. `calls` collects the paths.
 */
function scripted() {
  const [clock, faults, calls] = [new kvorum.Clock(), {}, []];
  const header = { revision: '2' };
  const answers = {
    'lease/grant': { ID: '7', TTL: '60' },
    'lease/keepalive': { TTL: '60' },
    'kv/range': { header, kvs: [{ key: btoa('l/7'), create_revision: '2' }] },
  };
  const way = {
    capabilities: {},
    async call(fullPath) {
      const path = fullPath.replace('/v3/', '');
      calls.push(path);
      await faults[path]?.();
      return answers[path] ?? { header };
    },
    stream: () => ({ end() {} }),
    hold() {},
  };
  return { clock, faults, calls, etcd: new Client(way, undefined, clientTime(clock, 1)) };
}

test('a lock returns the result of its work, even if it cannot be freed', async () => {
  for (const fault of [unavailable, () => new Promise(() => {})]) {
    const { clock, faults, etcd } = scripted();
    faults['lease/revoke'] = fault;
    assert.equal(await clock.advanceUntil(etcd.lock('l', () => 'done')), 'done');
  }
});

test('a waiter outlasts an outage that its lease outlasts', async () => {
  const { clock, faults, etcd } = scripted();
  faults['kv/range'] = faults['lease/keepalive'] = () =>
    clock.now() - start < 45_000 && unavailable();
  const start = clock.now();
  const isLost = etcd.lock('l', ({ signal }) => signal.aborted);
  assert.equal(await clock.advanceUntil(isLost), false);

  faults['kv/range'] = faults['lease/keepalive'] = unavailable;
  await assert.rejects(clock.advanceUntil(etcd.lock('l', assert.fail), 120_000), { code: 5 });
});

test('a revocation is repeated, unless the caller chose the ID', async () => {
  for (const id of [undefined, '7']) {
    const { clock, faults, calls, etcd } = scripted();
    faults['lease/revoke'] = unavailable;
    await assert.rejects(clock.advanceUntil((await etcd.lease(60, { id })).revoke()), { code: 14 });
    assert.equal(calls.length > 2, !id);
  }
});

test('a lease counts from the request for its grant, and spares an overloaded server', async () => {
  const { clock, faults, calls, etcd } = scripted();
  faults['lease/grant'] = () =>
    new Promise((resume) => {
      clock.setTimeout(resume, 30_000);
    });
  faults['lease/keepalive'] = () => Promise.reject(new kvorum.EtcdError(8, 'overloaded'));
  const granted = etcd.lease(60);
  await clock.advance(60_000);
  assert.ok((await granted).signal.aborted);
  assert.ok(calls.length < 20);
});
