// The upkeep of `openStore`, which is the same in Node and in browsers.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

import { test } from '../lib/slow.mjs';
import { sleep, until } from '../lib/until.mjs';
import { enableUsers, kvorum, project } from './installed.mjs';

const { open, openStore } = kvorum;
const LARGE = 'x'.repeat(100_000);

/** Runs `work` with a client of the directory `name`. */
async function using(opener, name, options, work) {
  const etcd = await opener({ dir: join(project.dir, name), ...options });
  return work(etcd).finally(() => etcd.close());
}

async function rewrite(etcd, times, value = LARGE) {
  for (let count = 0; count < times; count += 1) await etcd.put('key', value);
}

const isCompacted = (etcd, revision) =>
  etcd.get('key', { revision }).then(
    () => false,
    ({ message }) => /compacted/.test(message),
  );

test('openStore compacts a directory of open(), which itself keeps all history', async () => {
  await using(open, 'both', {}, async (etcd) => {
    await rewrite(etcd, 50);
    assert.equal(await isCompacted(etcd, 2), false);
  });
  await using(openStore, 'both', { history: 10 }, async (etcd) => {
    await until('a compaction', () => isCompacted(etcd, 40));
    assert.equal(await isCompacted(etcd, 42), false);
    await etcd.put('key', 'last');
  });
  const { prevKv } = await using(open, 'both', {}, (etcd) => etcd.put('key', '', { prevKv: true }));
  assert.equal(prevKv.version, 51);
});

test('a ttl ends without a call, and while the store is closed', async () => {
  await using(openStore, 'ttl', {}, async (etcd) => {
    await etcd.put('key', 'first', { ttl: 100 });
    const { revision } = await etcd.put('key', 'second', { ttl: 2 });
    const { leases = [] } = await etcd.call('lease/leases');
    assert.ok(leases.length < 2, 'a lease ends with its key');
    const signal = AbortSignal.timeout(30_000);
    for await (const { type } of etcd.watch('key', { revision, signal }))
      if (type === 'delete') break;
    await etcd.put('key', 'third', { ttl: 2 });
  });
  await sleep(2100);
  assert.deepEqual((await using(openStore, 'ttl', {}, (etcd) => etcd.get('key'))).kvs, []);
});

test('large values shorten the history, also in short runs', async () => {
  for (let run = 0; run < 4; run += 1)
    await using(openStore, 'short', {}, (etcd) => rewrite(etcd, 8));
  assert.ok(await using(openStore, 'short', {}, (etcd) => isCompacted(etcd, 2)));
});

test('rewrites without a pause do not outrun the purges', async () => {
  await using(openStore, 'steady', {}, (etcd) => rewrite(etcd, 300));
  const dir = join(project.dir, 'steady/1');
  const bytes = readdirSync(dir).reduce((sum, name) => sum + statSync(join(dir, name)).size, 0);
  assert.ok(bytes < 20e6, `${bytes} bytes`);
});

test('a watch gets all events of a burst that is larger than the history', () =>
  using(openStore, 'burst', {}, async (etcd) => {
    const watch = etcd.watch('key');
    let revision = await watch.ready;
    const puts = Promise.all(Array.from({ length: 150 }, () => etcd.put('key', LARGE)));
    for await (const { modRevision } of watch) {
      assert.equal(modRevision, (revision += 1));
      if (revision === 151) break;
    }
    await puts;
  }));

test('a full store gives up history, unless that is turned off', async () => {
  const options = { quotaBytes: 1e6, history: 'all' };
  await using(openStore, 'full', { ...options, compactWhenFull: false }, (etcd) =>
    assert.rejects(rewrite(etcd, 20), /space exceeded/),
  );
  await using(openStore, 'full', { ...options, compactWhenFull: true }, async (etcd) => {
    for (let count = 0; count < 20; count += 1) await until('room', () => etcd.put('key', LARGE));
  });
});

test('openStore refuses wrong options, and a cluster of several members', async () => {
  const dir = join(project.dir, 'two');
  await assert.rejects(openStore({}), /needs a directory/);
  await assert.rejects(openStore({ dir, members: 3 }), /no option members/);
  await assert.rejects(openStore({ dir, history: 'long' }), /history is a time/);
  await assert.rejects(openStore({ dir, quotaBytes: '1' }), /number of bytes/);
  await assert.rejects(openStore({ dir, compactWhenFull: 1 }), /true or false/);
  await (await open({ dir, members: 2 })).close();
  await assert.rejects(openStore({ dir }), /a store has one member/);
});

test('a loop over list() can rewrite more than the history holds', () =>
  using(openStore, 'migration', {}, async (etcd) => {
    for (let count = 0; count < 100; count += 1) await etcd.put(`old/${count}`, LARGE);
    const listing = etcd.list('old/');
    for await (const { key, value } of listing) await etcd.put(key, `${value}!`);
    await until('the history to be freed', async () => {
      await rewrite(etcd, 20);
      await etcd.get('old/', { prefix: true, limit: 1 });
      return isCompacted(etcd, listing.revision);
    });
  }));

test('a page that nobody continues holds the history only for a few writes', () =>
  using(openStore, 'pager', {}, async (etcd) => {
    await etcd.put('a', '');
    const { revision } = await etcd.put('b', '');
    await etcd.get('', { prefix: true, limit: 1, revision });
    await rewrite(etcd, 40);
    await until('a compaction', () => isCompacted(etcd, revision));
  }));

test('a list() survives writes in the last quarter of the quota', () =>
  using(
    openStore,
    'tight',
    { quotaBytes: 12e6, history: 2, compactWhenFull: false },
    async (etcd) => {
      for (let count = 10; count < 105; count += 1) await etcd.put(`k${count}`, LARGE);
      let count = 0;
      for await (const { key } of etcd.list('k')) await etcd.put(`seen/${key}`, `${(count += 1)}`);
      assert.equal(count, 95);
    },
  ));

test('with users, a list() outlasts large writes, and frees the history when it is left', async () => {
  await using(openStore, 'users', {}, enableUsers);
  await using(openStore, 'users', { user: 'root', password: 'secret' }, async (etcd) => {
    for (const key of 'abc') await etcd.put(`notes/${key}`, '');
    for (const order of ['ascend', 'descend']) {
      const listing = etcd.namespace('notes/').list('', { pageSize: 1, order });
      for await (const { key } of listing) {
        if (key === 'b') break;
        await rewrite(etcd, 6, LARGE.repeat(8));
      }
      await until('a compaction', () => isCompacted(etcd, listing.revision));
    }
    await (await etcd.backup()).pipeTo(new WritableStream());
  });
});

test('the error of a full open() has the code that frees it', () =>
  using(open, 'advice', { quotaBytes: 1e6 }, async (etcd) => {
    const { message, notApplied } = await rewrite(etcd, 20).catch((error) => error);
    assert.ok(notApplied && message.startsWith('etcdserver: mvcc: database space exceeded: '));
    await new rewrite.constructor('etcd', message.split('`')[1])(etcd);
    await rewrite(etcd, 5);
  }));

for (const release of ['493af0a9', '8360f6e9', '15f7ac77', '5bde41c4'])
  test(`a store of ${release} opens, and takes writes`, async () => {
    const fixture = new URL(`../directories/${release}/stores.tar.gz`, import.meta.url);
    mkdirSync(join(project.dir, release));
    execFileSync('tar', ['-xzf', fileURLToPath(fixture), '-C', join(project.dir, release)]);
    const dir = `${release}/open-store`;
    await using(openStore, dir, {}, (etcd) => rewrite(etcd, 30));
    const { kvs } = await using(openStore, dir, {}, (etcd) => etcd.get('k/', { prefix: true }));
    assert.equal(kvs.length, 50);
    for (const { key, value } of kvs) assert.ok(value.startsWith(`${450 + Number(key.slice(2))}`));
  });
