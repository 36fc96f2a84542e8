// The Worker of a cluster as it is deployed. The other tests use its plain modules.

import assert from 'node:assert/strict';
import { cp, mkdir } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from '../lib/env.mjs';
import { freePorts } from '../lib/ports.mjs';
import { scene } from '../lib/scene.mjs';
import { Workerd } from '../lib/workerd.mjs';

scene('the bundled Worker runs a cluster', async (stage) => {
  const [port] = await freePorts(1);
  const dir = join(stage.dir, 'worker');
  const workerd = Object.assign(new Workerd(), { dir, port, url: `http://127.0.0.1:${port}` });
  await cp(need('KVORUM_BUNDLED_EDGE'), dir, { recursive: true });
  await mkdir(workerd.objects);
  workerd.run();
  stage.ends(workerd);
  await workerd.serves('1');
  await workerd.ask('/v3/kv/put', { key: btoa('a'), value: btoa('b') }, '1');
  assert.equal((await workerd.serves('2')).kvs[0].value, btoa('b'));
});
