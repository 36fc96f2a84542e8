// The package in CommonJS programs, and in bundles that lack its wasm module or thread script.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { symlink } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { FIRST_LINES, SEEN } from './lines.mjs';

const { resolve } = createRequire(import.meta.url);

/**
 * Versions of Node before 20.19 cannot `require` a module. With this flag, the current version
 * cannot either.
 */
const NODE = [process.execPath, '--no-experimental-require-module', '--no-warnings'];

/** A project with CommonJS scripts. */
async function commonJsProject(stage) {
  const project = await Project.create(stage.dir);
  await project.write('package.json', '{ "type": "commonjs" }');
  return project;
}

const packageOf = (name) => dirname(resolve(`${name}/package.json`));

const link = (project, name) => symlink(packageOf(name), join(project.dir, 'node_modules', name));

scene('a script can require the package, with members on threads and without', async (stage) => {
  const project = await commonJsProject(stage);
  for (const options of ['', '{ dir: "data", members: 3 }']) {
    assert.equal(
      await project.run(
        `
      const { open } = require('kvorum');
      (async () => {
        const etcd = await open(${options});
        ${FIRST_LINES}
        await etcd.close();
      })();
    `,
        NODE,
      ),
      SEEN,
      options,
    );
  }
  for (const name of ['react', 'vue']) await link(project, name);
  for (const name of ['kvorum', 'kvorum/react', 'kvorum/svelte', 'kvorum/vue']) {
    assert.equal(
      await project.run(
        `
      const common = require('${name}');
      import('${name}').then((module) => console.log(
        Object.keys(module).filter((name) => typeof common[name] !== typeof module[name]),
      ));
    `,
        NODE,
      ),
      '[]\n',
      name,
    );
  }
});

scene('members continue to run while a test has replaced all timers', async (stage) => {
  const project = await commonJsProject(stage);
  assert.equal(
    await project.run(
      `
    for (const name of ['setTimeout', 'setImmediate', 'queueMicrotask']) globalThis[name] = () => {};
    const { open } = require('kvorum');
    open().then((etcd) => etcd.close()).then(() => console.log('closed'));
  `,
      NODE,
    ),
    'closed\n',
  );
});

scene('a strict TypeScript program in CommonJS has the right types', async (stage) => {
  const project = await commonJsProject(stage);
  await link(project, 'vue');
  await project.write(
    'program.ts',
    `
    import { open, EtcdError, type Client } from 'kvorum';
    import { useLive } from 'kvorum/react';
    import { live } from 'kvorum/svelte';
    import { useLive as useLiveInVue } from 'kvorum/vue';
    export const all = (etcd: Client) => [useLive(etcd, 'a'), live(etcd, 'a'), useLiveInVue(etcd, 'a')];
    export const start = (): Promise<Client> => open({ dir: 'data', wasm: './kvorum_worker_bg.wasm' });
    export const code = (error: unknown) => (error instanceof EtcdError ? error.code : undefined);
  `,
  );
  const compiler = join(packageOf('typescript'), 'bin/tsc');
  const args = [
    compiler,
    '--noEmit',
    '--strict',
    '--module',
    'node16',
    '--target',
    'es2023',
    'program.ts',
  ];
  await promisify(execFile)(process.execPath, args, { cwd: project.dir }).catch((error) => {
    throw new Error(error.stdout);
  });
});

scene(
  'options set the paths of the wasm module and the thread script, and errors name the missing file and its option',
  async (stage) => {
    const project = await Project.create(stage.dir);
    const open = (options) =>
      project
        .run(
          `
    import { open } from 'kvorum';
    import { readFileSync } from 'node:fs';
    const files = './node_modules/kvorum/';
    await open(${options}).then((etcd) => etcd.close()).then(() => console.log('closed'), console.log);
  `,
        )
        .then((text) => text.split('\n')[0]);
    assert.equal(await open("{ wasm: files + 'kvorum_worker_bg.wasm' }"), 'closed');
    assert.equal(await open("{ wasm: readFileSync(files + 'kvorum_worker_bg.wasm') }"), 'closed');
    assert.equal(await open("{ members: 3, thread: files + 'node/thread.js' }"), 'closed');
    assert.match(
      await open("{ wasm: 'none.wasm' }"),
      /kvorum_worker_bg\.wasm is needed, and there is no \S+none\.wasm: .* open\({ wasm: PATH }\)$/,
    );
    assert.match(
      await open("{ members: 3, thread: 'none.js' }"),
      /kvorum\/thread is needed, and there is no \S+none\.js: .* open\({ thread: PATH }\)/,
    );
  },
);
