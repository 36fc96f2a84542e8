// `restoreStore` with `replace`, in Node. tabs.test.mjs has it in a browser.

import assert from 'node:assert/strict';
import { cp, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';

import { recoverReplacement, replace } from '../../worker/package/host/replace.js';
import { replacing } from '../../worker/package/node/replacing.js';
import { enableUsers, kvorum, project } from './installed.mjs';

const { openStore, restoreStore } = kvorum;
const dirOf = (name) => join(project.dir, name);
const CLEAN = ['1', 'members-1'];
const filesIn = async (dir) => (await readdir(dir)).filter((name) => name !== 'history-default');

async function using(dir, work) {
  const etcd = await openStore({ dir });
  return work(etcd).finally(() => etcd.close());
}

const keysIn = (dir) =>
  using(dir, async (etcd) =>
    (await etcd.get('', { prefix: true })).kvs.map(({ key }) => key).join(),
  );

async function storeWith(name, key) {
  await using(dirOf(name), (etcd) => etcd.put(key, ''));
  return dirOf(name);
}

const backup = await using(await storeWith('source', 'new'), async (etcd) =>
  new Response(await etcd.backup()).blob(),
);

test('it replaces a store, and nothing else', async () => {
  const dir = await storeWith('data', 'old');
  await assert.rejects(restoreStore({ dir, backup }), /pass replace: true/);
  const cut = { dir, backup: backup.slice(0, -1), replace: true };
  await assert.rejects(restoreStore(cut), { kind: 'BackupInvalid' });
  assert.deepEqual(await filesIn(dir), CLEAN);
  await using(dir, () =>
    assert.rejects(restoreStore({ dir, backup, replace: true }), { kind: 'DirectoryInUse' }),
  );
  assert.equal(await keysIn(dir), 'old');
  for (const each of [dir, dirOf('absent')]) {
    await restoreStore({ dir: each, backup, replace: true });
    assert.deepEqual(await filesIn(each), CLEAN);
    assert.equal(await keysIn(each), 'new');
  }
  await (await kvorum.open({ dir: dirOf('three'), members: 3 })).close();
  for (const other of [dirOf('three'), project.dir])
    await assert.rejects(restoreStore({ dir: other, backup, replace: true }), {
      kind: 'DirectoryNotEmpty',
    });
});

test('a backup without authentication replaces a protected store only if asked to', async () => {
  const dir = await storeWith('protected', 'old');
  await using(dir, enableUsers);
  await assert.rejects(restoreStore({ dir, backup, replace: true }), /pass keepAuth: false/);
  assert.deepEqual(await filesIn(dir), CLEAN);
  await assert.rejects(keysIn(dir), { kind: 'UserEmpty' });
  await restoreStore({ dir, backup, replace: true, keepAuth: false });
  assert.equal(await keysIn(dir), 'new');
});

test('it replaces a store that cannot be opened', async (t) => {
  const dir = await storeWith('damaged', 'old');
  for (const name of await readdir(join(dir, '1')))
    await writeFile(join(dir, '1', name), 'x'.repeat(9000));
  const warn = t.mock.method(console, 'warn', () => {});
  await restoreStore({ dir, backup, replace: true });
  assert.match(warn.mock.calls[0].arguments[0], /had it on is unknown/);
  assert.equal(await keysIn(dir), 'new');
});

test('a crash at any step leaves the old data or the new, and no other files', async () => {
  const restored = dirOf('restored');
  await restoreStore({ dir: restored, backup });
  const dir = await storeWith('crashing', 'old');
  const images = [];
  const imaged =
    (step) =>
    async (...args) => {
      await step(...args);
      images.push(dirOf(`image-${images.length}`));
      await cp(dir, images.at(-1), { recursive: true });
    };
  const platform = {
    names: (path) => readdir(path),
    mark: imaged((path, name) => writeFile(join(path, name), '')),
    remove: imaged((path, name) => rm(join(path, name), { recursive: true, force: true })),
    replacing: {
      ...replacing,
      empty: imaged(replacing.empty),
      moveFiles: imaged(replacing.moveFiles),
    },
  };
  await replace(
    platform,
    dir,
    imaged((staged) => cp(join(restored, '1'), staged, { recursive: true })),
  );
  const found = [];
  for (const image of images) {
    found.push(await keysIn(image));
    assert.deepEqual(await filesIn(image), CLEAN);
  }
  assert.match(found.join(' '), /^(old ){3}(new ?){6,}$/);
});

test('it fails if the directory is deleted and opened meanwhile', async () => {
  const dir = await storeWith('reset', 'old');
  const platform = {
    names: (path) => readdir(path).catch(() => []),
    mark: (path, name) => writeFile(join(path, name), ''),
    remove: (path, name) => rm(join(path, name), { recursive: true, force: true }),
    replacing,
  };
  const reset = () => rm(dir, { recursive: true }).then(() => storeWith('reset', 'later'));
  await assert.rejects(replace(platform, dir, reset), /deleted meanwhile/);
  assert.equal(await keysIn(dir), 'later');
});

test('a restore on a full disk says so by its kind, and keeps the old data', async () => {
  const dir = await storeWith('full', 'old');
  await project.write('backup.db', backup.stream());
  const kind = await project.run(`
    import fs from 'node:fs';
    import { syncBuiltinESMExports } from 'node:module';
    fs.writeSync = () => { throw Object.assign(new Error('ENOSPC'), { code: 'ENOSPC' }); };
    syncBuiltinESMExports();
    const { restoreStore } = await import('kvorum');
    const backup = fs.readFileSync('backup.db');
    await restoreStore({ dir: 'full', backup, replace: true })
      .catch(({ kind, cause }) => console.log(kind, cause.kind));
  `);
  assert.equal(kind, 'DiskFull DiskFull\n');
  assert.equal(await keysIn(dir), 'old');
});

test('an open that meets the last step of a replacement says that the directory is in use', async () => {
  const dir = await storeWith('raced', 'old');
  const committed = ['1', 'restoring-00000000-0000-0000-0000-000000000000'];
  const listings = [
    ['1', 'members-1', 'kvorum-replacement'],
    ['1', 'members-1'],
  ];
  const platform = { names: async () => listings.shift() ?? committed, replacing };
  await assert.rejects(recoverReplacement(platform, dir), { kind: 'DirectoryInUse' });
});

test('the lock of a replacement outlasts its staging folder', async () => {
  const staging = join(await storeWith('locked', 'old'), 'kvorum-replacement');
  const release = await replacing.tryLock(staging);
  await rm(staging, { recursive: true });
  assert.equal(await replacing.tryLock(staging), undefined);
  release();
});
