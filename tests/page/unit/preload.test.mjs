// What Node's real runner reports of a file of tests, with the module that is loaded before each.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { after, test } from 'node:test';

const PRELOAD = new URL('../../lib/preload.mjs', import.meta.url);

const dir = mkdtempSync(join(tmpdir(), 'kvorum-test-'));
after(() => rmSync(dir, { recursive: true }));

/** Runs a file with this script, and returns what the runner of `cargo xtask test` looks at. */
function run(script) {
  const file = join(dir, 'a.test.mjs');
  writeFileSync(file, `import { test } from 'node:test';\n${script}`);
  const args = [`--import=${PRELOAD}`, '--test', '--test-reporter=tap', file];
  // With this variable, Node takes the runner for a test of the outer one.
  const env = { ...process.env, NODE_TEST_CONTEXT: undefined };
  const { status, stdout } = spawnSync(process.execPath, args, { env, encoding: 'utf8' });
  const ends = stdout.split('# the file has run to its end').length - 1;
  return { status, ends, hasCrashed: stdout.includes('# CRASHED: ') };
}

test('a file with hooks and a thread passes, and ends once', () => {
  const script = `import { Worker } from 'node:worker_threads';
    test('a', (t) => t.after(() => void new Worker('require("os")', { eval: true })));`;
  assert.deepEqual(run(script), { status: 0, ends: 1, hasCrashed: false });
});

test('a file that exits before its tests have ended fails', () => {
  const script = `test('a', () => {}); test('b', () => process.exit(0));`;
  assert.deepEqual(run(script), { status: 1, ends: 0, hasCrashed: true });
});

test('a timeout does not hide the failure of a hook', () => {
  const script = `test('a', (t) => {
    t.after(() => Promise.reject(new Error('wrong')));
    throw Object.assign(new Error('late'), { name: 'TimeoutError' });
  });`;
  assert.deepEqual(run(script), { status: 1, ends: 1, hasCrashed: true });
});
