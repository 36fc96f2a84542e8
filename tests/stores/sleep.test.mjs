// The host of a member that sleeps: its alarm, what waking costs, and the limits of memory and disk.

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { copyFlat } from '../lib/flat.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Workerd } from '../lib/workerd.mjs';

const MIB = 1024 * 1024;
const NOW = 1_800_000_000_000;
const ALL = { key: btoa('k'), range_end: btoa('l') };
const INSTANCES = new URL('../../worker/package/cloudflare/object/instances.js', import.meta.url);
const MODULE = '(name = "links.js"';
const OBJECTS = `
  import { Sleeper } from './sleeper.js';
  Member.prototype.call = function (method, args) {
    this.sleeper ??= new Sleeper(this.ctx.storage.sql);
    return this.sleeper[method](...args);
  };
  export default {
    async fetch(request, env) {
      const [name, method, ...args] = await request.json();
      return Response.json(await env.MEMBER.getByName(name).call(method, args) ?? {});
    },
  };`;

/** `call` runs a method of the `Sleeper` with a name; `restart` kills the process of all. */
async function sleepers(stage) {
  const added = ['sleeper.js', 'instances.js'].map(
    (name) => `(name = "${name}", esModule = embed "${name}"),`,
  );
  const workerd = stage.ends(
    await Workerd.start(
      {},
      {
        'test.js': ['export default project;', OBJECTS],
        'local.capnp': [MODULE, added.join('') + MODULE],
      },
    ),
  );
  await workerd.kill();
  // A `Sleeper` is only in memory, and on a busy machine its object seems idle for long.
  const config = join(workerd.dir, 'local.capnp');
  const kept = 'enableSql = true, preventEviction = true';
  await writeFile(config, (await readFile(config, 'utf8')).replace('enableSql = true', kept));
  await copyFlat(new URL('sleeper.js', import.meta.url), workerd.dir);
  await copyFlat(INSTANCES, workerd.dir);
  const call = async (...args) => (await workerd.post('/', args)).json();
  const restart = async (options) => {
    await workerd.kill();
    workerd.run();
    await until('a start', () => call('a', 'start', { now: NOW, ...options }));
  };
  return {
    call,
    restart,
    ask: (...args) => call('a', 'ask', ...args),
    rest: (...args) => call('a', 'rest', ...args),
  };
}

/** A transaction of 100 puts. */
const puts = (round, bytes) => ({
  success: Array.from({ length: 100 }, (_, key) => ({
    request_put: { key: btoa(`k${round}/${key}`), value: btoa('v'.repeat(bytes)) },
  })),
});

scene('a member that sleeps has no timer, and tells its alarm before the answer', async (stage) => {
  const { restart, ask, rest } = await sleepers(stage);
  const historyMs = 3_600_000;
  await restart({ historyMs });
  assert.equal((await rest()).alarmAt, null);
  await ask('lease/grant', { ID: 7, TTL: 60 });
  const { timers, alarmAt, told } = await rest();
  assert.deepEqual([timers, alarmAt, told], [0, NOW + 60_000, ['alarm', 'alarm', 'answer']]);
  await ask('kv/put', { key: ALL.key, lease: 7 });

  await restart({ historyMs, now: NOW + 59_999 });
  assert.equal((await ask('kv/range', ALL)).count, '1');
  await restart({ historyMs, now: NOW + 60_000 });
  assert.equal((await ask('kv/range', ALL)).count, undefined);
  assert.equal((await rest()).alarmAt, NOW + historyMs);
  assert.equal((await rest(NOW + historyMs)).alarmAt, NOW + 2 * historyMs);
  const last = await rest(NOW + 2 * historyMs);
  assert.deepEqual([last.timers, last.alarmAt], [0, null]);
  assert.match((await ask('kv/range', { ...ALL, revision: 2 })).error, /compacted/);
});

scene('waking takes two rows and 2 MiB, and work at most 32', async (stage) => {
  const { call, restart, ask, rest } = await sleepers(stage);
  const rounds = 40;
  await restart();
  for (let round = 0; round < rounds; round += 1) await ask('kv/txn', puts(round, 10_000));
  await rest();
  for (let start = 0; start < 3; start += 1) {
    await restart();
    assert.equal((await ask('kv/range', { key: btoa('k0/0') })).count, '1');
    const { written, read, memories } = await rest();
    assert.ok(
      written <= 2 && read <= 100 && memories[0] <= 2 * MIB,
      `${[written, read, memories]}`,
    );
  }
  assert.match((await ask('kv/range', ALL)).error, /read in parts/);
  await call('a', 'watch', { ...ALL, start_revision: 1 });
  assert.ok((await rest()).watchedBytes > rounds * 1e6);
  await call('a', 'watch', { ...ALL, prev_kv: true });
  assert.equal((await ask('kv/deleterange', ALL)).deleted, `${rounds * 100}`);
  const {
    memories: [bytes],
  } = await rest();
  assert.ok(bytes <= 32 * MIB, `${bytes}`);
});

scene('small members share an instance, and keep their own data', async (stage) => {
  const { call, restart, rest } = await sleepers(stage);
  await restart();
  const names = Array.from({ length: 31 }, (_, index) => `store-${index}`);
  for (const name of names) {
    await call(name, 'start', { now: NOW });
    await call(name, 'ask', 'kv/put', { key: ALL.key, value: btoa(name) });
  }
  for (const name of names)
    assert.equal((await call(name, 'ask', 'kv/range', ALL)).kvs[0].value, btoa(name));
  assert.equal((await rest()).memories.length, 1);
});

scene('files stay within the size of their database, and not in memory', async (stage) => {
  const { call, restart } = await sleepers(stage);
  await restart();
  const { name, unflushed, flushed } = await call('b', 'fill', 20 * MIB);
  assert.equal(name, 'QuotaExceededError');
  assert.ok(
    flushed > 18 * MIB && flushed <= 20 * MIB && flushed - unflushed < 5 * MIB,
    `${[unflushed, flushed]}`,
  );
});

scene('a deletion frees a full database', async (stage) => {
  const { restart, ask } = await sleepers(stage);
  await restart({ databaseBytes: 34 * MIB, now: null });
  let answer = {};
  for (let round = 0; !answer.error; round += 1) answer = await ask('kv/txn', puts(round, 1900));
  assert.match(answer.error, /database space exceeded/);
  const { header } = await ask('kv/deleterange', ALL);
  await ask('kv/compaction', { revision: header.revision });
  await until('a put', async () => {
    await ask('maintenance/alarm', {
      action: 'DEACTIVATE',
      alarm: 'NOSPACE',
      memberID: header.member_id,
    });
    const { error } = await ask('kv/put', { key: ALL.key });
    if (error) throw new Error(error);
    return true;
  });
});
