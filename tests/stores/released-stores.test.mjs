// Opens the stores that releases have written. Their workerd was killed, so their last changes are
// only in SQLite's write-ahead logs.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

const ALL_KEYS = { key: btoa('\0'), range_end: btoa('\0') };

/** Runs today's package on the objects in an archive of tests/directories. */
async function openObjects(stage, archive, more) {
  const fixture = fileURLToPath(new URL(`../directories/${archive}`, import.meta.url));
  const main = await readFile(new URL('limits-worker.js', import.meta.url), 'utf8');
  const stores = await Stores.start(stage, { main, uniqueKey: 's', ...more });
  const { dir } = stores.project;
  await stores.kill();
  await rm(join(dir, 'objects'), { recursive: true });
  await promisify(execFile)('tar', ['-xzf', fixture, '-C', dir]);
  await stores.run();
  return stores;
}

/** Opens the stores of a release. Also returns what the release has answered. */
async function openReleased(stage, release, more) {
  // The subclass of this Worker creates tables with the names that the store's had in 3a1c10af.
  const vars = { TABLES: ['files', 'pages'] };
  const stores = await openObjects(stage, `${release}/stores.tar.gz`, { vars, ...more });
  const range = JSON.parse(await readFile(join(stores.project.dir, 'range.json'), 'utf8'));
  return { stores, range };
}

scene('the stores of 3a1c10af open with all their keys', async (stage) => {
  const { stores, range } = await openReleased(stage, '3a1c10af');
  for (const [name, expected] of Object.entries(range)) {
    const token = await stores.token(name);
    const ask = async (path, body) => (await stores.post(token, path, body)).json();
    // A key with a lease may have expired since, so read at the revision of the release.
    const { header, kvs, message } = await ask('kv/range', {
      ...ALL_KEYS,
      revision: expected.header.revision,
    });
    assert.ok(header, `${name}: ${message}\n${stores.log}`);
    assert.deepEqual([header.cluster_id, kvs], [expected.header.cluster_id, expected.kvs]);
    const put = await ask('kv/put', { key: btoa('new') });
    assert.ok(Number(put.header.revision) > Number(expected.header.revision));
    assert.deepEqual(await stores.act('object', name, 'query', 'SELECT slug FROM pages'), []);
  }
});

scene('the stores of fec41e93 open with all their keys', async (stage) => {
  const { stores, range } = await openReleased(stage, 'fec41e93');
  const etcd = stores.client('tenant-a');
  assert.deepEqual((await etcd.get('', { prefix: true, revision: range.revision })).kvs, range.kvs);
  assert.ok((await etcd.put('new', '')).revision > range.revision);
  // The leases of the key and of the counter last for 25 years.
  assert.equal(await etcd.increment('hits'), 3);
  await etcd.delete('session');
  assert.deepEqual((await etcd.call('lease/leases')).leases, [{ ID: range.kvs[0].lease }]);
  assert.equal((await stores.client('tenant/ü').get('k')).kvs[0].value, 'v');
});

for (const release of ['fc59a8ba', '493af0a9', '8360f6e9', '15f7ac77', '5bde41c4'])
  scene(
    `the stores of ${release} open with all their keys, and a failed reaction goes on`,
    async (stage) => {
      const source = (name) => readFile(new URL(name, import.meta.url), 'utf8');
      const main = `
    import { ownStore } from 'kvorum/cloudflare';
    import { Store as Base } from 'limits-worker.js';
    export { default } from 'limits-worker.js';
    export class Store extends Base {
      options(name) {
        const on = { 'jobs/': ({ key }) => ownStore(this).put('done/' + key, '') };
        return name === 'room' ? { quotaBytes: 4 * 1024 * 1024, history: 'all', on } : { history: 'all' };
      }
    }`;
      const files = { 'limits-worker.js': await source('limits-worker.js') };
      const { stores, range } = await openReleased(stage, release, { main, files });
      const [etcd, room] = [stores.client('tenant-a'), stores.client('room')];
      assert.deepEqual(
        (await etcd.get('', { prefix: true, revision: range.revision })).kvs,
        range.kvs,
      );
      assert.ok((await etcd.put('new', '')).revision > range.revision);
      assert.equal((await stores.client('tenant/ü').get('k')).kvs[0].value, 'v');
      // The pages of this store are packed.
      const { kvs } = await room.get('text/', { prefix: true });
      assert.deepEqual(
        kvs.map(({ value }) => value),
        Array(300).fill('x'.repeat(10_000)),
      );
      await until('the last job', async () => (await room.get('done/jobs/3')).count);
      const done = (await room.get('done/', { prefix: true })).kvs.map(({ key }) => key);
      assert.deepEqual(done, ['done/jobs/2', 'done/jobs/3']);
    },
  );

// Before its first put, each object had tables of the application: `pages` in a, `Files` in capital,
// and `files` and `pages` in both.
scene(
  "a store that 3a1c10af has written into the application's table is refused",
  async (stage) => {
    const stores = await openObjects(stage, '3a1c10af/stores-in-foreign-tables.tar.gz');
    await assert.rejects(stores.client('a').get('k'), /the application's table "pages"/);
    for (const name of ['capital', 'both'])
      await assert.rejects(stores.client(name).get('k'), /the application's table "files"/);
    await stores.client('b').put('k', 'restored');
    await stores.act('restoreFrom', 'a', 'b');
    assert.equal((await stores.client('a').get('k')).kvs[0].value, 'restored');
  },
);
