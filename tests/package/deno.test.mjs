// The package in Deno.

import assert from 'node:assert/strict';

import { need } from '../lib/env.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { FIRST_LINES, SEEN } from './lines.mjs';

scene('in Deno members run in memory, and on threads of their own in files', async (stage) => {
  const project = await Project.create(stage.dir);
  const deno = [need('DENO'), 'run', '--quiet', '--node-modules-dir=manual', '--allow-all'];
  for (const options of ['', '{ dir: "data", members: 3 }']) {
    assert.equal(await project.run(`
      import { open } from 'kvorum';
      const etcd = await open(${options});
      ${FIRST_LINES}
      await etcd.close();
    `, deno), SEEN, options);
  }
  // Node finds what Deno has left.
  assert.equal(await project.run(`
    import { open } from 'kvorum';
    const etcd = await open({ dir: 'data' });
    console.log((await etcd.members()).length, (await etcd.get('bytes')).kvs[0].version);
  `), '3 1\n');
});
