// Programs that follow the manual of 0.6.0 compile with today's types. They are in `releases/COMMIT`,
// and must also compile with the types of that release, which come from git.

import assert from 'node:assert/strict';
import { execFile, execFileSync, spawnSync } from 'node:child_process';
import { cp, mkdir, readdir, symlink } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { project } from './installed.mjs';

const RELEASE = '5bde41c4';

const here = (path) => fileURLToPath(new URL(path, import.meta.url));
const MODULES = here('../node_modules');
const IN_REPOSITORY = { cwd: here('../..'), maxBuffer: Infinity };
const git = (...args) => execFileSync('git', args, IN_REPOSITORY);
const isKnown = spawnSync('git', ['cat-file', '-e', RELEASE], IN_REPOSITORY).status === 0;
const skip = !isKnown && 'this checkout lacks the commit';

/** Compiles the programs in a directory with a package `kvorum`. */
async function compilePrograms(dir) {
  await cp(here(`releases/${RELEASE}`), dir, { recursive: true });
  await symlink(join(MODULES, 'vue'), join(dir, 'node_modules/vue'));
  await compile(dir, await readdir(here(`releases/${RELEASE}`)));
}

async function compile(dir, files) {
  const options = ['--noEmit', '--strict', '--module', 'nodenext', '--target', 'es2023'];
  const types = ['--typeRoots', join(MODULES, '@types'), '--types', 'node'];
  const compiler = join(MODULES, 'typescript/bin/tsc');
  const args = [compiler, ...options, ...types, here('releases/workers.d.ts'), ...files];
  await promisify(execFile)(process.execPath, args, { cwd: dir }).catch((error) =>
    assert.fail(error.stdout || error),
  );
}

test("the programs compile with today's types", () => compilePrograms(project.dir));

test('the programs compile with the types of their release', { skip }, async () => {
  const dir = join(dirname(project.dir), RELEASE);
  const kvorum = join(dir, 'node_modules/kvorum');
  await mkdir(kvorum, { recursive: true });
  execFileSync('tar', ['-xC', kvorum], { input: git('archive', `${RELEASE}:worker/package`) });
  await compilePrograms(dir);
});

test("each name in the release's reference is still exported", { skip }, async () => {
  const lines = [];
  for (const page of String(git('ls-tree', '--name-only', `${RELEASE}:docs/api`)).match(/.+/g)) {
    const module = page.replace(/\.md$/, '').replaceAll('.', '/');
    const names = String(git('show', `${RELEASE}:docs/api/${page}`)).match(/(?<=^### )\w+/gm);
    for (const name of names)
      lines.push(`export type { ${name} as Name${lines.length} } from '${module}';`);
  }
  assert.ok(lines.length > 100);
  await project.write('names.mts', lines.join('\n'));
  await compile(project.dir, ['names.mts', '--skipLibCheck']);
});
