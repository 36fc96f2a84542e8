// A listing through a hub, whose links carry at most 32 MiB in one answer.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { watchProcess } from '../lib/timeouts.mjs';
import { until } from '../lib/until.mjs';
import { kvorum } from './installed.mjs';

const KEYS = 36;
const VALUE = new Uint8Array(2 ** 20);

scene('a page that is too large for a link is read in smaller pages', async (stage) => {
  const project = await Project.create(stage.dir);
  const hub = await stage.hub();
  const relay = `${hub.url.replace('http', 'ws')}/relay`;
  for (const name of ['1', '2']) {
    const args = ['--relay', relay, '--member', name, '--data-dir', join(stage.dir, name)];
    const member = spawn(join(project.dir, 'node_modules/.bin/kvorum'), args, { stdio: 'ignore' });
    watchProcess('npx kvorum', member);
    const exited = once(member, 'exit');
    stage.ends({ end: () => member.kill('SIGKILL') && exited });
  }
  await until('a put', async () => (await hub.etcdctl.try(['put', 'k', 'v'])).out === 'OK\n');

  const etcd = kvorum.connect(hub.url);
  stage.ends({ end: () => etcd.close() });
  for (let n = 0; n < KEYS; n++) await etcd.put(`large/${n}`, VALUE);
  await assert.rejects(etcd.get('large/', { prefix: true }), { kind: 'MessageTooLarge' });
  let listed = 0;
  for await (const { value } of etcd.list('large/', { bytes: true })) listed += value.length;
  assert.equal(listed, KEYS * VALUE.length);
});
