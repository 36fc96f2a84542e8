// A store's archive undoes mistakes. Uploads, backups and restores go in steps, with little memory.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { startBucket } from '../lib/archive.mjs';
import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { sleep } from '../lib/until.mjs';

const MIB = 1024 * 1024;
const main = await readFile(new URL('archive-worker.js', import.meta.url), 'utf8');

const value = async (etcd) => (await etcd.get('k')).kvs[0]?.value;

/** A time after all that has happened, and before all that will. */
async function now() {
  await sleep(20);
  const time = Date.now();
  await sleep(20);
  return time;
}

scene('an archive undoes a deletion and a wrong restore', async (stage) => {
  const stores = await Stores.start(stage, { main });
  const restore = (name, options = {}) => stores.act('restoreArchive', name, options);

  const a = stores.client('a');
  await a.put('k', 'first');
  await a.archive();
  await a.put('k', 'precious');
  for (const [options, expected] of [
    [() => ({}), 'precious'],
    [async () => ({ time: await now() }), 'precious'],
    [() => ({ at: 2 }), 'first'],
  ]) {
    await a.destroy();
    // What clients do that outlive the deletion.
    await a.call('lease/grant', { ID: 7, TTL: 600 });
    await a.archive();
    await a.call('lease/revoke', { ID: 7 });
    await stores.act('lock', 'a');
    await a.archive();
    await restore('a', await options());
    assert.equal(await value(a), expected);
  }

  const b = stores.client('b');
  for (const revision of [2, 3, 4, 5]) {
    await b.put('k', `old ${revision}`);
    if (revision < 5) await b.archive();
  }
  const before = await now();
  await restore('b', { at: 2 });
  assert.deepEqual(await restore('b', { at: 4 }), { revision: 9 });
  assert.equal(await value(b), 'old 4');
  await b.put('k', 'new 10');
  for (const [options, expected] of [
    [{ at: 10 }, 'new 10'],
    [{ time: before }, 'old 4'],
    [{ during: before }, 'old 5'],
    [{ at: 3, during: before }, 'old 3'],
  ]) {
    await restore('b', options);
    assert.equal(await value(b), expected);
  }
  await assert.rejects(restore('b', { at: 600 }), /ends at revision/);
  await assert.rejects(restore('b', { during: 1 }), /does not reach back/);

  // A put begins a history, but a restore does not take an empty one unasked.
  await b.destroy();
  await b.put('k', 'stray');
  await b.delete('k');
  await assert.rejects(restore('b'), /has no keys at its newest moment, revision 3/);
  assert.deepEqual(await restore('b', { time: await now() }), { revision: 5 });
  await restore('b', { during: before });
  assert.equal(await value(b), 'old 5');

  // The archive never saw the lease of this lock.
  const revision = await stores.act('lock', 'b');
  await restore('b', { at: revision });
  assert.equal((await b.call('lease/leases')).leases?.length, undefined);

  // Nor that of this key, which ends with the second put.
  const c = stores.client('c');
  await c.put('k', 'v');
  await c.archive();
  await c.put('session', 'first', { ttl: 600 });
  await c.put('session', 'second', { ttl: 600 });
  await restore('c', { at: 3 });
  assert.equal((await c.get('session')).count, 0);
  assert.equal((await c.get('session', { revision: 3 })).kvs[0].value, 'first');
});

scene('a store without its key archives nothing in the clear', async (stage) => {
  // The bucket in memory would not outlast a deployment.
  const keyless = { ...(await startBucket(stage)), STORE_ARCHIVE: 's3://bucket/stores' };
  const vars = { ...keyless, STORE_ARCHIVE_KEY: 'k'.repeat(32) };
  const stores = await Stores.start(stage, { main, vars });
  const [a, fresh] = ['a', 'fresh'].map((name) => stores.client(name));
  await a.put('k', 'first');
  await a.destroy();
  await stores.deploy({ vars: keyless });
  await a.put('k', 'second');
  await assert.rejects(a.archive(), /is encrypted, and this member has no key/);
  await stores.deploy({ vars: { ...keyless, STORE_ARCHIVE_KEY: '' } });
  await fresh.put('k', 'v');
  await assert.rejects(fresh.archive(), /key is empty/);
  await stores.deploy({ vars });
  await a.archive();
});

scene('a deletion uploads every write that the store has acknowledged', async (stage) => {
  const stores = await Stores.start(stage, { main, vars: { STORE_ARCHIVE: '' } });
  const [dormant, busy] = ['dormant', 'busy'].map((name) => stores.client(name));
  await dormant.put('k', 'from before the archive');
  await stores.deploy({ vars: {} });
  await dormant.destroy();
  await dormant.restoreArchive();
  assert.equal(await value(dormant), 'from before the archive');

  await busy.put('k', 'v');
  const during = await now();
  const highest = await stores.act('destroyBusy', 'busy');
  assert.ok((await stores.act('restoreArchive', 'busy', { during })).revision >= highest);
});

scene(
  'a failed last upload stops a restore and a deletion, unless that is waived',
  async (stage) => {
    const stores = await Stores.start(stage, { main });
    const [a, b] = ['a', 'b'].map((name) => stores.client(name));
    for (const etcd of [a, b]) await etcd.put('k', 'precious');
    await stores.act('loseBucket');
    const refusal = { code: 9, message: /no such binding; nothing was changed.*force: true/ };
    await assert.rejects(a.destroy(), refusal);
    await assert.rejects(stores.act('copy', 'empty', 'a'), refusal);
    assert.deepEqual([await value(a), (await a.put('other', '')).revision], ['precious', 3]);
    await assert.rejects(b.destroy({ force: 'false' }), /force is true or false/);
    await stores.deploy({ vars: { HAS_BUG: true } });
    await assert.rejects(b.destroy(), /lacks the last changes.*a bug in options/);
    assert.match((await b.destroy({ force: true })).archiveError, /a bug in options/);

    const vars = { STORE_ARCHIVE_REQUIRED: false };
    await stores.deploy({ vars });
    assert.equal(await value(b), undefined);
    await stores.act('loseBucket');
    await assert.rejects(a.restoreArchive({ at: 2 }), /nothing was restored/);
    assert.match((await stores.act('copy', 'a', 'a')).archiveError, /no such binding/);
    assert.match((await a.destroy()).archiveError, /no such binding/);
    assert.deepEqual([await value(a), await a.destroy()], [undefined, undefined]);
    await a.put('k', '');
    await stores.deploy({ vars: { ...vars, HAS_BUG: true } });
    assert.match((await a.destroy()).archiveError, /a bug in options/);
  },
);

scene(
  'a revision is never taken from a deleted store, if the present one had it',
  async (stage) => {
    const stores = await Stores.start(stage, { main });
    const a = stores.client('a');
    const fill = async (history) => {
      for (const revision of [2, 3, 4, 5]) await a.put('k', `${history} ${revision}`);
    };
    await fill('deleted');
    await a.destroy();
    const during = await now();
    await fill('present');
    await a.compact(3);
    await assert.rejects(
      a.restoreArchive({ at: 2 }),
      /does not reach back to revision 2.*`during`/,
    );
    await a.restoreArchive({ at: 4 });
    assert.equal(await value(a), 'present 4');
    await stores.act('restoreArchive', 'a', { at: 4, during });
    assert.equal(await value(a), 'deleted 4');
    // This revision is not uploaded yet.
    const { revision } = await a.put('k', 'newest');
    await stores.client('copy').restoreArchive({ from: 'a', at: revision });
    assert.equal(await value(stores.client('copy')), 'newest');
  },
);

scene('a store with users is archived, and its past stays protected', async (stage) => {
  const stores = await Stores.start(stage, { main });
  const a = stores.client('a');
  await a.put('k', 'protected');
  await a.archive();
  const time = await now();
  await a.call('auth/user/add', { name: 'root', password: 'secret' });
  await a.call('auth/role/add', { name: 'root' });
  await a.call('auth/user/grant', { user: 'root', role: 'root' });
  await a.call('auth/enable');
  await stores.act('asRoot', 'a', 'delete', 'k');
  assert.deepEqual(await a.restoreArchive({ at: 2 }), { revision: 5 });
  await assert.rejects(a.get('k'), /user name is empty/);
  assert.equal((await stores.act('asRoot', 'a', 'get', 'k')).kvs[0].value, 'protected');
  const copy = stores.client('copy');
  await stores.act('restoreArchive', 'copy', { from: 'a', time });
  await assert.rejects(copy.get('k'), /user name is empty/);
});

scene('a deletion that waits for memory still uploads the last changes', async (stage) => {
  const stores = await Stores.start(stage, { main });
  const names = Array.from({ length: 6 }, (_, at) => `tenant-${at}`);
  const tenants = names.map((name) => stores.client(name));
  for (const name of names) await stores.act('fill', name, 150, 50, 20_000);
  for (const tenant of tenants) await tenant.put('k', 'precious');
  await stores.act('stallBucket', true);
  const deletions = Promise.all(tenants.map((tenant) => tenant.destroy()));
  // These reads take so much memory that all members at rest are evicted.
  await stores.act('fill', 'other', 150, 50, 20_000);
  await stores.act('readAtOnce', 'other', 12);
  await stores.act('stallBucket', false);
  await deletions;
  for (const tenant of tenants) {
    await tenant.restoreArchive();
    assert.equal(await value(tenant), 'precious');
  }
});

scene('the restore of a revision keeps its place before a later put', async (stage) => {
  const stores = await Stores.start(stage, { main });
  await stores.client('a').put('k', 'v');
  await stores.act('restoreAndPut', 'a', 2);
  assert.equal(await value(stores.client('a')), 'later');
});

scene('long work on a store goes in steps, with little memory', async (stage) => {
  const stores = await Stores.start(stage, { main, vars: { STORE_ARCHIVE_KEY: 'k'.repeat(32) } });
  const a = stores.client('a');
  await a.put('k', 'v');
  await a.archive();
  await stores.act('fill', 'a', 4000, 100, 3500);
  // The most SQL statements in one event. A statement reads or writes about 4 KB.
  const limits = { upload: 1000, backup: 1000, restore: 2500, restoreArchive: 2500 };
  for (const [work, limit] of Object.entries(limits)) {
    const { statements, memories, objectBytes } = await stores.act('measure', 'a', work);
    const figures = `${work}: ${statements} statements, ${memories} bytes`;
    if (process.env.KVORUM_VERBOSE) console.log(figures);
    assert.ok(statements < limit, figures);
    assert.ok(memories.length > 0 && Math.max(...memories) < 12 * MIB, figures);
    assert.ok(objectBytes < 2 * MIB, `an object of ${objectBytes} bytes`);
    assert.equal((await a.get('key/', { prefix: true, limit: 1 })).count, 4000);
  }

  await stores.client('small').put('k', 'v'.repeat(100_000));
  for (const lines of [0, 2]) await assert.rejects(stores.act('cutOff', 'small', lines), /cut off/);
  await assert.rejects(stores.act('cutOff', 'small', 2, 'a'));
  assert.equal(await value(a), 'v');
});
