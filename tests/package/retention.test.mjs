// A directory remembers how much history it keeps, and a backup compacts none.

import assert from 'node:assert/strict';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';

import { until } from '../lib/until.mjs';
import { enableUsers, kvorum, project } from './installed.mjs';

const { open, openStore, restoreStore } = kvorum;
/** Four of these are beyond the default history, and beyond `SMALL_QUOTA`. */
const LARGE = 'x'.repeat(1_000_000);
const SMALL_QUOTA = { quotaBytes: 2.1e6 };

const using = async (opener, dir, options, work = () => {}) => {
  const etcd = await opener({ dir, ...options });
  try {
    return await work(etcd);
  } finally {
    await etcd.close();
  }
};
const recordsIn = (dir) => readdirSync(dir).filter((name) => /^(history|compact)-/.test(name));
const backUp = async (etcd) => (await etcd.backup()).pipeTo(new WritableStream());

async function rewrite(etcd) {
  for (let count = 0; count < 4; count += 1) await etcd.put('key', LARGE).catch(() => {});
}

const hasHistory = (etcd) =>
  etcd.get('key', { revision: 2 }).then(
    () => true,
    (error) => (error.kind === 'Compacted' ? false : Promise.reject(error)),
  );

// Each step opens and closes the directory.
const store = (options) => (dir) => using(openStore, dir, options);
const cluster = (dir) => using(open, dir, {});
/** Leaves the directory as an earlier release does. */
const unrecord = (dir) => recordsIn(dir).forEach((name) => rmSync(join(dir, name)));
const refused = (options) => (dir) =>
  using(open, dir, {}, () =>
    assert.rejects(openStore({ dir, ...options }), { kind: 'DirectoryInUse' }),
  );
const restored = (options) => async (dir) => {
  const read = async (etcd) => new Response(await etcd.backup()).blob();
  await restoreStore({
    dir,
    backup: await using(openStore, `${dir}-source`, {}, read),
    ...options,
  });
};
const cutOffChange = (dir) => writeFileSync(join(dir, 'history-1'), '');

/** What has opened a directory, and whether an `openStore` without options then keeps its history. */
const HISTORIES = {
  'a new store': [[], false],
  "history: 'all'": [[store({ history: 'all' })], true],
  "history: '7d'": [[store({ history: '7d' })], true],
  'history: 100': [[store({ history: 100 })], true],
  'a later history': [[store(), store({ history: 'all' }), store()], true],
  "history: 'default'": [[store({ history: 'all' }), store({ history: 'default' })], false],
  'open()': [[cluster], true],
  'open() on a store': [[store(), cluster], false],
  'an earlier release': [[store(), unrecord], false],
  'an earlier release, and then open()': [[cluster, unrecord, cluster], true],
  'an open that is refused': [[store({ history: 'all' }), refused({ history: 1 })], true],
  "a restore with history: 'all'": [[restored({ history: 'all' })], true],
  'a restore over a long history': [[store({ history: 'all' }), restored({ replace: true })], true],
  'a restore, and then open()': [[restored(), cluster], true],
  'a change that is cut off': [[store({ history: 100 }), cutOffChange], true],
};

for (const [index, [name, [steps, keeps]]] of Object.entries(HISTORIES).entries())
  test(`after ${name}, a store ${keeps ? 'keeps' : 'compacts'} its history`, async () => {
    const dir = join(project.dir, `history-${index}`);
    for (const step of steps) await step(dir);
    await using(openStore, dir, {}, async (etcd) => {
      await rewrite(etcd);
      if (keeps) assert.ok(await hasHistory(etcd));
      else await until('a compaction', async () => !(await hasHistory(etcd)));
    });
  });

test('a directory remembers compactWhenFull, also when history changes', async () => {
  const dir = join(project.dir, 'when-full');
  await store({ history: '1h', compactWhenFull: false })(dir);
  await using(openStore, dir, { history: 'all', ...SMALL_QUOTA }, async (etcd) => {
    await rewrite(etcd);
    await assert.rejects(etcd.put('key', LARGE), { kind: 'NoSpace' });
  });
  assert.deepEqual(recordsIn(dir).sort(), ['compact-when-full-false', 'history-all']);
});

/** Directories that `open` has filled, and whose store would compact at once. */
const BACKUPS = {
  'a short history': { before: store({ history: 1 }) },
  'a short history and users': {
    before: (dir) => using(openStore, dir, { history: 1 }, enableUsers),
    login: { user: 'root', password: 'secret' },
  },
  'no record, and a full quota': { after: unrecord, limits: SMALL_QUOTA },
};

for (const [index, [name, { before, after, login, limits }]] of Object.entries(BACKUPS).entries())
  test(`a backup compacts nothing in a directory with ${name}`, async () => {
    const [dir, options] = [join(project.dir, `backup-${index}`), { ...login, ...limits }];
    await before?.(dir);
    await using(open, dir, options, rewrite);
    after?.(dir);
    await using(openStore, dir, options, async (etcd) => {
      await backUp(etcd);
      assert.ok(await hasHistory(etcd));
      await etcd.put('key', '').catch(() => {});
      await until('a compaction after a write', async () => !(await hasHistory(etcd)));
    });
  });
