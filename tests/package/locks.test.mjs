// The loss of a lock, its end when the client closes, and locks that are only tried.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { join } from 'node:path';
import { describe, test } from 'node:test';
import { pathToFileURL } from 'node:url';

import { PATIENCE_MS, sleep, until } from '../lib/until.mjs';
import { kvorum, project, start } from './installed.mjs';

const LOST = { kind: 'LockLost' };

/** A client, and another one that sees what it leaves behind. Their clock stands still. */
async function clients(t) {
  const clock = new kvorum.Clock();
  const cluster = await start(t, { members: 1, clock });
  return { clock, cluster, etcd: cluster.connect(), other: cluster.client };
}

const keysOf = async (etcd) => (await etcd.get('', { prefix: true })).count;

// `connect` takes no clock, so its time is stopped here. After `CHECK_MS` of claim.js, the last check of a
// lock would rely on the lease's deadline instead of the answer.
const CHECK_MS = 2000;
const time = join(project.dir, 'node_modules/kvorum/joined/client/time.js');
(await import(pathToFileURL(time))).useTimers({
  now: () => 0,
  setTimeout: (then, ms) => setTimeout(then, ms === CHECK_MS ? PATIENCE_MS : ms),
  clearTimeout,
  setImmediate,
});

describe('locks', { concurrency: true }, () => {
  for (const [how, lose] of Object.entries({
    'its key is deleted': (etcd, { key }) => etcd.delete(key),
    'its lease ends': (etcd, { lease: ID }) => etcd.call('lease/revoke', { ID }),
  }))
    test(`a holder and a leader are told when ${how}`, async (t) => {
      const { etcd, other } = await clients(t);
      const loseNow = async () => lose(other, await other.holder('l'));
      const waiting = etcd.lock('l', async ({ signal }) => {
        await Promise.all([once(signal, 'abort'), loseNow()]);
        assert.equal(signal.reason.kind, 'LockLost');
      });
      await assert.rejects(waiting, (error) => error.kind === 'LockLost' && !error.cause?.actual);
      const cause = new Error('of the work');
      const failing = etcd.lock('l', () => loseNow().then(() => Promise.reject(cause)));
      await assert.rejects(failing, { ...LOST, cause });

      const { signal } = await etcd.campaign('l', 'ann');
      await Promise.all([once(signal, 'abort'), loseNow()]);
      assert.equal(signal.reason.kind, 'LockLost');
      await until('no lease', async () => !(await other.call('lease/leases')).leases?.length);
    });

  test('a loss counts although its event has not arrived, and a failed release does not', async (t) => {
    const { cluster, other } = await clients(t);
    let refused = /watch/;
    const etcd = kvorum.connect(cluster.endpoints[0], {
      fetch(url, init) {
        if (!refused.test(url)) return fetch(url, init);
        if (/watch/.test(url))
          return once(init.signal, 'abort').then(() => init.signal.throwIfAborted());
        return Response.json({ code: 7, message: 'refused' }, { status: 403 });
      },
    });
    t.after(() => etcd.close());
    await assert.rejects(
      etcd.lock('a', ({ key }) => other.delete(key)),
      LOST,
    );
    assert.equal(await etcd.lock('b', () => ((refused = /./), 'done')), 'done');
  });

  test('where watches are refused, a lock is kept, and its loss is noticed', async (t) => {
    const { cluster, other } = await clients(t);
    const etcd = kvorum.connect(cluster.endpoints[0], {
      fetch: async (url, init) =>
        /watch/.test(url) ? new Response('', { status: 403 }) : fetch(url, init),
    });
    t.after(() => etcd.close());
    assert.equal(await etcd.lock('l', () => sleep(100).then(() => 'done')), 'done');
    const lose = ({ key, signal }) => Promise.all([once(signal, 'abort'), other.delete(key)]);
    await assert.rejects(etcd.lock('l', lose), LOST);
  });

  test('close resigns, leaves queues, and releases a lock when its work has ended', async (t) => {
    const { etcd, other } = await clients(t);
    const kept = await etcd.acquire('kept', { ttl: 600 });
    const { signal } = await etcd.namespace('n/').campaign('boss', 'ann', { ttl: 600 });
    const waiting = assert.rejects(etcd.lock('kept', assert.fail, { ttl: 600 }));
    const work = async (held) => {
      await once(held.signal, 'abort');
      await until('the others to leave', async () => (await keysOf(other)) === 2);
      return [held.signal.reason.kind, (await other.holder('job')).key === held.key];
    };
    const result = etcd.lock('job', work, { ttl: 600 });
    await until('four keys', async () => (await keysOf(other)) === 4);
    await etcd.close();
    assert.deepEqual(
      [await result, signal.aborted, await keysOf(other)],
      [['Closed', true], true, 1],
    );
    await waiting;
    await other.resumeLock('kept', kept.id);
    await assert.rejects(etcd.lock('late', assert.fail), { kind: 'Closed' });
  });

  test('close from within the work ends, and keeps the lock under that work', async (t) => {
    const { clock, etcd, other } = await clients(t);
    const work = async () => {
      await Promise.all([etcd.close(), clock.advance(8000)]);
      return Boolean(await other.holder('job'));
    };
    assert.equal(await etcd.lock('job', work, { ttl: 6 }), true);
  });

  test('a lock that is tried is taken only if it is free', async (t) => {
    const { etcd, other } = await clients(t);
    assert.equal(await other.holder('l'), null);
    const names = ['ann', 'bob', 'eve'];
    const tried = await Promise.all(names.map((value) => etcd.tryAcquire('l', { value })));
    const [lock, ...more] = tried.filter(Boolean);
    assert.deepEqual([more, (await other.holder('l')).value], [[], names[tried.indexOf(lock)]]);
    assert.deepEqual(await other.tryLock('l', assert.fail), { acquired: false });
    assert.equal((await other.call('lease/leases')).leases.length, 1);

    await lock.release();
    const work = async () => [(await etcd.holder('l')).value, await etcd.tryAcquire('l')];
    const attempt = await other.tryLock('l', work, { value: 'hal' });
    assert.deepEqual([attempt, await keysOf(etcd)], [{ acquired: true, result: ['hal', null] }, 0]);
  });
});
