// The package in Deno, with no more permissions than the manual names.

import assert from 'node:assert/strict';

import { need } from '../lib/env.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

scene('a store grows in Deno, which may only read and write its directory', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const deno = [need('DENO'), 'run', '--quiet', '--no-prompt', '--node-modules-dir=manual'];
  const script = `
    import { openStore } from 'kvorum';
    const etcd = await openStore({ dir: 'data' });
    for (let n = 0; n < 40; n += 1) await etcd.put(String(n), new Uint8Array(500_000).fill(1));
    console.log((await etcd.get('', { prefix: true, countOnly: true })).count);
    await etcd.close();`;
  const permissions = ['--allow-read=data,node_modules', '--allow-write=data'];
  assert.match(await project.run(script, [...deno, ...permissions]), /^40\n$/);
});
