// Backups of members in Node, saved and checked by etcd's own tools.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { need } from '../lib/env.mjs';
import { scene } from '../lib/scene.mjs';
import { enableUsers, kvorum } from './installed.mjs';

const run = async (program, ...args) => (await promisify(execFile)(need(program), args)).stdout;

scene('etcdctl, kvorum ctl and the JSON gateway save the same backup', async (stage) => {
  const etcd = await kvorum.open({
    listen: 'http://127.0.0.1:0',
    user: 'root',
    password: 'secret',
  });
  stage.ends({ end: () => etcd.close() });
  // The history has several parts.
  for (let key = 0; key < 10; key += 1)
    await etcd.put(`k${key}`, new Uint8Array(300_000).fill(key));
  const [ours, theirs] = ['ours.db', 'theirs.db'].map((name) => join(stage.dir, name));
  const save = ['--endpoints', etcd.url, 'snapshot', 'save'];
  await run('KVORUM_BIN', 'ctl', ...save, ours);
  await run('ETCDCTL', ...save, theirs);
  const post = () => fetch(`${etcd.url}/v3/maintenance/snapshot`, { method: 'POST', body: '{}' });
  const lines = (await (await post()).text()).trimEnd().split('\n');
  const blobs = lines.map((line) => Buffer.from(JSON.parse(line).result.blob, 'base64'));
  for (const copy of [Buffer.concat(blobs), await readFile(theirs)])
    assert.ok(copy.equals(await readFile(ours)));

  const status = JSON.parse(await run('ETCDUTL', 'snapshot', 'status', ours, '-w', 'json'));
  assert.deepEqual([status.revision, status.totalKey], [11, 10]);
  await run('ETCDUTL', 'snapshot', 'restore', ours, '--data-dir', join(stage.dir, 'restored'));

  await (await post()).body.cancel();
  await enableUsers(etcd);
  await assert.rejects(run('KVORUM_BIN', 'ctl', ...save, ours), /user name is empty/);
  assert.equal((await post()).status, 400);
  await run('KVORUM_BIN', 'ctl', '--user', 'root:secret', ...save, ours);
});
