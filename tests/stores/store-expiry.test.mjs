// Keys with a ttl: many that expire together, their deadlines in backups and archives, and the space
// that small ones take.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { pack, unpack } from '../../worker/package/cloudflare/object/packing.js';
import { startBucket } from '../lib/archive.mjs';
import { need } from '../lib/env.mjs';
import { startEtcd } from '../lib/etcd.mjs';
import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';

const MIB = 1024 * 1024;
/** No `ttl` of this length ends during a scene, unless the scene lets it pass. */
const TTL = 300;
const source = (name) => readFile(new URL(name, import.meta.url), 'utf8');
const files = {
  'ahead.js': await source('ahead.js'),
  'limits-worker.js': await source('limits-worker.js'),
};
const main = `
  import { ahead } from 'ahead.js';
  import worker, { Store as Base } from 'limits-worker.js';
  export class Store extends ahead(Base) {}
  export default worker;`;
const start = (stage, options) => Stores.start(stage, { main, files, ...options });
/** Lets `TTL` pass while nothing runs. */
const passTtl = (stores) =>
  stores.deploy({ vars: { ...stores.options.vars, AHEAD_MS: 1000 * (TTL + 1) } });
const run = promisify(execFile);
const keysOf = async (etcd, options) =>
  (await etcd.get('', { prefix: true, ...options })).kvs.map(({ key }) => key);

/** Changes a constant of the package, and deploys it. */
async function setConstant(stores, file, name, value) {
  const path = join(stores.project.dir, 'node_modules/kvorum/cloudflare', file);
  const text = await readFile(path, 'utf8');
  await writeFile(path, text.replace(new RegExp(`(?<=${name} = )\\w+`), value));
  await stores.deploy();
}

/** Puts a key that expires soon, one that expires late, and one with a short lease of its own. */
async function putKeys(etcd) {
  await etcd.put('code', '', { ttl: TTL });
  await etcd.put('session', '', { ttl: 600 });
  await etcd.put('own', '', { lease: (await etcd.call('lease/grant', { TTL })).ID });
}

scene('a call does not wait for the expiry of other keys', async (stage) => {
  const stores = await start(stage, { vars: { STORE_HISTORY: 'all' } });
  const etcd = stores.client('a');
  await stores.act('fill', 'a', 20_000, 10, { ttl: TTL });
  await passTtl(stores);
  const page = await stores.connect('a', 'read');
  assert.equal(await etcd.increment('hits', { ttl: 600 }), 1);
  assert.equal((await etcd.get('k/19999')).count, 0);
  assert.equal(
    await page.stm(async (tx) => (await tx.get('hits')) && tx.get('k/19500')),
    undefined,
  );
  const { revision } = await etcd.put('k/19000', 'new');
  assert.ok((await etcd.get('k/', { prefix: true, countOnly: true, revision })).count > 1);
  // An export waits for the expiry of all keys, which may take longer than a request may wait.
  const exported = await until('an export', () => stores.act('export', 'a'), 120_000);
  assert.equal(JSON.parse(exported.trimEnd().split('\n').at(-1)).keys, '2');
  assert.equal((await etcd.get('k/', { prefix: true, countOnly: true })).count, 1);
});

scene('a restore revives no key whose ttl has passed, and etcd reads the backup', async (stage) => {
  const stores = await start(stage, { vars: { STORE_HISTORY: 'all' } });
  await putKeys(stores.client('a'));
  const first = await stores.act('backup', 'a');
  await stores.act('restore', 'early', first);
  const second = await stores.act('backup', 'early');
  await passTtl(stores);
  for (const [file, revision] of [
    [first, 5],
    [second, 8],
  ]) {
    const etcd = stores.client('late');
    assert.deepEqual(await stores.act('restore', 'late', file), { revision });
    assert.deepEqual(await keysOf(etcd), ['own', 'session']);
    assert.deepEqual(await keysOf(etcd, { revision: 4 }), ['code', 'own', 'session']);
    const [{ lease }] = (await etcd.get('session')).kvs;
    assert.ok((await etcd.call('lease/timetolive', { ID: lease })).TTL < 600 - TTL);
  }

  const etcd = await startEtcd(stage);
  await etcd.end();
  const file = join(stage.dir, 'backup.db');
  await writeFile(file, Buffer.from(first, 'base64'));
  await rm(etcd.dir, { recursive: true });
  await run(need('ETCDUTL'), ['snapshot', 'restore', file, '--data-dir', etcd.dir]);
  await etcd.start();
  const ctl = async (...args) =>
    (await run(need('ETCDCTL'), ['--endpoints', etcd.url, ...args])).stdout;
  assert.match(
    await ctl('get', '', '--prefix', '--keys-only', '--rev', '4'),
    /code\s+own\s+session/,
  );
  assert.match(await ctl('lease', 'timetolive', await leaseOf(stores, 'session')), /TTL\(600s\)/);
});

async function leaseOf(stores, key) {
  return BigInt((await stores.client('a').get(key)).kvs[0].lease).toString(16);
}

scene('a restore from the archive revives no key whose ttl has passed', async (stage) => {
  const bucket = await startBucket(stage);
  const vars = { ...bucket, STORE_ARCHIVE: 's3://bucket/stores', STORE_HISTORY: 'all' };
  const stores = await start(stage, { vars });
  await putKeys(stores.client('a'));
  await stores.client('a').archive();
  await passTtl(stores);
  const copy = stores.client('copy');
  assert.deepEqual(await copy.restoreArchive({ from: 'a', at: 4 }), { revision: 5 });
  assert.deepEqual(await keysOf(copy), ['own', 'session']);
});

scene('a restore whose stream stalls fails, and lets the store be deleted', async (stage) => {
  const stores = await start(stage);
  await setConstant(stores, 'store/restore.js', 'STALL_MS', 1000);
  await stores.client('a').put('k', 'v');
  assert.equal(await stores.act('destroyBehindStall', 'a'), 4);
  assert.deepEqual(await keysOf(stores.client('a')), []);
});

scene(
  'counters reach the quota before the limit of SQLite, and take less than three times as much',
  async (stage) => {
    const stores = await start(stage);
    // Both limits are 1/128 of the real ones.
    await setConstant(stores, 'object/limits.js', 'DATABASE_BYTES', 9e9 / 128);
    const name = JSON.stringify({ quotaBytes: 16 * MIB });
    let [count, peak] = [0, 0];
    const fill = async () => {
      for (; ; count += 1000) {
        await stores.act('counters', name, count, 1000);
        peak = Math.max(peak, await stores.act('object', name, 'databaseBytes'));
      }
    };
    await assert.rejects(fill, /space exceeded/);
    console.log(`${count} counters take ${(peak / MIB).toFixed(1)} MiB of SQLite`);
    assert.ok(count > 180_000 && peak < 3 * 16 * MIB);
    await stores.deploy();
    const { kvs } = await stores.client(name).get('rate/60000/29978000/7.', { prefix: true });
    assert.ok(kvs.length > 500 && kvs.every(({ value }) => value === '1'));
  },
  { long: true, timeout: 900_000 },
);

scene('a packed page is unpacked to the same bytes', () => {
  let state = 1;
  const random = (below) => {
    state = (Math.imul(state, 1_103_515_245) + 12_345) >>> 0;
    return (state >>> 8) % below;
  };
  let packedPages = 0;
  for (let round = 0; round < 3000; round += 1) {
    const [page, length] = [new Uint8Array(4096), round % 2 ? 4096 : random(4097)];
    const [longest, alphabet] = [2 ** random(13), 2 ** random(9)];
    for (let at = 0; at < length;) {
      const [end, distance] = [
        Math.min(length, at + 1 + random(longest)),
        random(2) * random(at + 1),
      ];
      for (; at < end; at += 1) page[at] = distance ? page[at - distance] : random(alphabet);
    }
    // A leaf of redb begins with 1.
    if (length > 0 && round % 3 === 0) page[0] = 1;
    const packed = pack(page.subarray(0, length));
    if (!packed) continue;
    packedPages += 1;
    assert.deepEqual(unpack(packed), page, `round ${round}`);
  }
  assert.ok(packedPages > 1000);
});
