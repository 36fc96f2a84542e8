// The examples of docs/runtimes.md, except the one for workerd.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';

import { EdgeRuntime } from 'edge-runtime';

import { need } from '../lib/env.mjs';
import { startEtcd } from '../lib/etcd.mjs';
import { bundle, writeExamples } from '../lib/manual.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { FIRST_LINES, SEEN } from './lines.mjs';
import { follow } from './recipes.mjs';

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

scene("Bun's executable keeps a store without the installed package", async (stage) => {
  const project = await Project.unpack(stage.dir);
  await writeExamples(project, 'runtimes.md');
  const run = (program, ...args) => String(execFileSync(program, args, { cwd: project.dir }));
  run(need('BUN'), 'build', '--compile', 'compiled.js', '--outfile', 'program');
  await rm(join(project.dir, 'node_modules'), { recursive: true });
  for (const count of [1, 2]) assert.equal(run('./program'), `${count}\n`);
});

scene(
  'the module for Next.js opens no directory in production unless it is named',
  async (stage) => {
    const project = await Project.unpack(stage.dir);
    await follow(project, 'Next.js');
    const count = (env) =>
      project.run(`import { etcd } from './app/etcd.js';
      Object.assign(process.env, ${JSON.stringify({ NODE_ENV: 'production', ...env })});
      console.log(await (await etcd()).increment('visits'));`);
    await assert.rejects(count({}), /set ETCD_URL/);
    assert.equal(await count({ NODE_ENV: 'development' }), '1\n');
    assert.equal(await count({ ETCD_DIR: 'data' }), '2\n');
  },
);
