// Programs for the first release still compile and run.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';

import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

const { resolve } = createRequire(import.meta.url);
const packageOf = (name) => dirname(resolve(`${name}/package.json`));

scene('a program that uses the whole first release compiles and runs', async (stage) => {
  const project = await Project.create(stage.dir);
  await copyFile(new URL('first-release.mts', import.meta.url), join(project.dir, 'program.mts'));
  const node = (...args) => promisify(execFile)(process.execPath, args, { cwd: project.dir });
  const options = ['--strict', '--module', 'nodenext', '--target', 'es2022'];
  const types = ['--typeRoots', dirname(packageOf('@types/node')), '--types', 'node'];
  await node(join(packageOf('typescript'), 'bin/tsc'), ...options, ...types, 'program.mts').catch(
    (error) => assert.fail(error.stdout),
  );
  const { stderr } = await node('program.mjs');
  assert.match(stderr, /^kvorum: open has no option label; .+\n$/);
});
