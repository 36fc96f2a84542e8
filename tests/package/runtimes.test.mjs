// The examples of docs/runtimes.md, except the one for workerd.

import assert from 'node:assert/strict';

import { EdgeRuntime } from 'edge-runtime';

import { need } from '../lib/env.mjs';
import { startEtcd } from '../lib/etcd.mjs';
import { bundle, writeExamples } from '../lib/manual.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { FIRST_LINES, SEEN } from './lines.mjs';

scene('Node, Deno and Bun count in one directory', async (stage) => {
  const project = await Project.unpack(stage.dir);
  await writeExamples(project, 'runtimes.md');
  const deno = [need('DENO'), 'run', '--quiet', '--node-modules-dir=manual', '--allow-all'];
  const bun = [need('BUN')];
  for (const [before, runtime] of [undefined, deno, bun, undefined].entries())
    assert.match(await project.run("import './app.js';", runtime), new RegExp(`^${before + 1}\n$`));
  for (const options of ['', '{ members: 3 }']) {
    const script = `import { open } from 'kvorum';
      const etcd = await open(${options});
      ${FIRST_LINES}
      await etcd.close();`;
    assert.equal(await project.run(script, bun), SEEN, options);
  }
});

scene("Vercel's edge runtime has the client, and no members", async (stage) => {
  const project = await Project.unpack(stage.dir);
  await writeExamples(project, 'runtimes.md');
  const env = { ETCD_URL: (await startEtcd(stage)).url };
  const main = `
    import { connect, open } from 'kvorum';
    import { GET } from './function.js';
    globalThis.visit = async () => (await GET()).json();
    globalThis.members = open;
    globalThis.locked = async () => {
      const etcd = connect(process.env.ETCD_URL);
      for await (const [{ value }] of etcd.live('visits')) return etcd.lock('l', () => value);
    };`;
  const conditions = ['edge-light', 'worker', 'browser', 'module'];
  const runtime = new EdgeRuntime({
    initialCode: await bundle(project, main, { conditions, format: 'iife' }),
    extend: (context) => Object.assign(context, { process: { env } }),
  });
  for (const count of [1, 2]) assert.equal(await runtime.evaluate('visit()'), count);
  assert.equal(await runtime.evaluate('locked()'), '2');
  await assert.rejects(runtime.evaluate('members()'), /use connect/);
});
