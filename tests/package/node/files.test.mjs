// The files of a member in Node, alone.

import assert from 'node:assert/strict';
import {
  chmodSync, existsSync, mkdirSync, readFileSync, readdirSync, renameSync, statSync, writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { hasEnded } from '../../../worker/package/node/claims.js';
import { NodeFiles } from '../../../worker/package/node/files.mjs';
import { need } from '../../lib/env.mjs';
import { scene } from '../../lib/scene.mjs';
import { until } from '../../lib/until.mjs';

const MIB = 1024 * 1024;

scene('a file grows with room behind it, or as far as there is room', async (stage) => {
  const files = await NodeFiles.open(join(stage.dir, 'member'));
  const used = (name) => statSync(join(stage.dir, 'member', name)).blocks * 512;

  const small = files.open('store-00000001');
  small.truncate(MIB);
  assert.deepEqual([small.getSize(), used('store-00000001') >= MIB], [MIB, true]);

  const large = files.open('store-00000002');
  large.write(new Uint8Array(100).fill(7), { at: 0 });
  large.truncate(40 * MIB);
  assert.deepEqual([large.getSize(), used('store-00000002') < MIB], [40 * MIB, true]);
  // What is written before all of it has a place is there afterwards.
  large.write(new Uint8Array(5000).fill(8), { at: 30 * MIB + 100 });
  await until('all of it to have a place', () => used('store-00000002') >= 40 * MIB);
  const read = new Uint8Array(40 * MIB);
  assert.equal(large.read(read, { at: 0 }), 40 * MIB);
  const expected = new Uint8Array(40 * MIB);
  expected.fill(7, 0, 100).fill(8, 30 * MIB + 100, 30 * MIB + 5100);
  assert.ok(Buffer.from(read.buffer).equals(Buffer.from(expected.buffer)), 'and nothing else');

  // More than any disk has.
  const full = { name: 'QuotaExceededError', message: /needs \d+ bytes more/ };
  assert.throws(() => large.truncate(2 ** 50), full);
  assert.equal(large.getSize(), 40 * MIB);
  large.truncate(80 * MIB);
  large.truncate(50);
  assert.deepEqual([large.getSize(), used('store-00000002') < MIB], [50, true]);

  small.close();
  large.close();
  files.close();
});

scene('an owner of a directory counts as gone only if there is no such process', async (stage) => {
  const { kill } = process;
  stage.ends({ end: () => { process.kill = kill; } });
  const answers = (error) => { process.kill = () => { throw error; }; };

  // As Deno says it without --allow-run.
  answers(new Error('Requires run access'));
  assert.ok(!hasEnded(4_000_000));
  answers(Object.assign(new Error('not yours'), { code: 'EPERM' }));
  assert.ok(!hasEnded(4_000_000));
  answers(Object.assign(new Error('none'), { code: 'ESRCH' }));
  assert.ok(hasEnded(4_000_000));
});

scene('the PID file of an earlier owner is removed, even if its PID is in use', async (stage) => {
  const dir = join(stage.dir, 'member');
  const lock = join(dir, `lock-${process.ppid}`);
  mkdirSync(dir);
  writeFileSync(lock, '');
  (await NodeFiles.open(dir)).close();
  assert.ok(!existsSync(lock));
});

scene('a directory stays locked while a laptop sleeps', async (stage) => {
  const dir = join(stage.dir, 'member');
  const files = await NodeFiles.open(dir);
  const { uptime } = process;
  stage.ends({ end: () => { process.uptime = uptime; } });
  // As if the process had slept for nearly all of its time, and the lock were older than that.
  process.uptime = () => 0;
  const { mtimeMs } = statSync(join(dir, `lock-${process.pid}`));
  await until('the clock to go on', () => Date.now() > mtimeMs + 1);
  await assert.rejects(NodeFiles.open(dir), /is in use here already/);
  files.close();
  (await NodeFiles.open(dir)).close();
});

scene('members in one process keep their files apart', async (stage) => {
  const site = need('KVORUM_SITE');
  const wasm = await import(pathToFileURL(join(site, 'kvorum_worker.js')));
  await wasm.default({ module_or_path: readFileSync(join(site, 'kvorum_worker_bg.wasm')) });
  const start = async (name) => {
    const files = await NodeFiles.open(join(stage.dir, name));
    const options = { cluster: name, member: '1', members: ['1'] };
    const host = new Proxy({}, { get: () => () => false });
    const member = new wasm.Member(options, wasm.Disk.onFiles(files), host, 0);
    member.sync(0);
    return { end: () => { member.free(); files.close(); } };
  };
  const logs = (name) => readdirSync(join(stage.dir, name)).filter((file) => /^log-/.test(file));

  // As after a crash that brought a log's first file back: it is removed at the start.
  (await start('other')).end();
  const log = (number) => join(stage.dir, 'other', `log-0000000${number}`);
  renameSync(log(1), log(3));
  writeFileSync(log(1), 'old');

  const one = await start('one');
  const other = await start('other');
  one.end();
  other.end();
  assert.deepEqual([logs('one'), logs('other')], [['log-00000001'], ['log-00000003']]);
});

scene('only their owner can read the files, new or copied', async (stage) => {
  const dir = join(stage.dir, 'member');
  mkdirSync(dir);
  const old = ['log-00000001', 'store-00000001', 'reserve', 'notes'];
  for (const name of old) {
    writeFileSync(join(dir, name), '');
    chmodSync(join(dir, name), 0o664);
  }
  const files = await NodeFiles.open(dir);
  files.open('log-00000002').close();
  files.close();
  const modes = [...old, 'log-00000002'].map((name) => statSync(join(dir, name)).mode & 0o777);
  assert.deepEqual(modes, [0o600, 0o600, 0o600, 0o664, 0o600]);
});

scene('a restored backup that was not imported is not ignored', async (stage) => {
  const put = (name) => {
    mkdirSync(join(stage.dir, name, '..'), { recursive: true });
    writeFileSync(join(stage.dir, name), '');
  };
  const open = async (name) => (await NodeFiles.open(join(stage.dir, name))).close();
  for (const name of ['own/member/digest', 'etcd/member/snap/db']) put(name);
  for (const name of ['own', 'etcd']) await assert.rejects(open(name), /only `kvorum server` imports/);
  put('etcd/log-00000001');
  await open('etcd');
  put('etcd/imports-marked');
  await assert.rejects(open('etcd'), /only `kvorum server` imports/);
  put('etcd/member/imported');
  await open('etcd');
});
