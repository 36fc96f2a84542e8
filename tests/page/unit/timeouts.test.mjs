// A wait that runs out fails with a `TimeoutError`, which the runner repeats, but not after a crash.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { beforeEach, test } from 'node:test';
import { promisify } from 'node:util';

import {
  blameCrashes,
  forgetCrashes,
  throwExecError,
  watchPage,
  watchProcess,
  withText,
} from '../../lib/timeouts.mjs';
import { until } from '../../lib/until.mjs';

const STAYS = 'setInterval(() => {}, 1000)';
const PANIC = 'panicked at src/a.rs:1:2:\nthe reason';

const failure = () => until('nothing', () => false, 0).catch((error) => error);
const start = (script) => watchProcess('it', spawn(process.execPath, ['-e', script]));

function assertPlain(error, message) {
  assert.equal(error.name, 'Error');
  assert.match(error.message, message);
}

beforeEach(forgetCrashes);

test('a wait times out, also after a kill that was asked for', async () => {
  const child = start(STAYS);
  child.kill('SIGKILL');
  await once(child, 'close');
  assert.equal((await failure()).name, 'TimeoutError');
});

test('a process that has ended unasked is no timeout', async () => {
  await once(start('process.exit(3)'), 'close');
  assertPlain(await failure(), /it has ended unasked, with 3/);
});

test('a pause does not ask for the end of a process', async () => {
  const child = start('process.exit(3)');
  child.kill('SIGCONT');
  await once(child, 'close');
  assertPlain(await failure(), /it has ended unasked, with 3/);
});

test('a wait that meets a bug is no timeout', async () => {
  const after = (error) => until('it', () => Promise.reject(error), 0).catch(({ name }) => name);
  assert.equal(await after(new TypeError('a is undefined')), 'Error');
  assert.equal(await after(new WebAssembly.RuntimeError('unreachable')), 'RuntimeError');
  assert.equal(await after(new TypeError('fetch failed', { cause: new Error() })), 'TimeoutError');
});

test('an assertion that keeps failing is no timeout', async () => {
  const wrong = until('two', () => assert.equal(1, 2), 0);
  assertPlain(await wrong.catch((error) => error), /^waited for two: AssertionError/);
  let count = 0;
  await until('two', () => assert.equal((count += 1), 2) ?? true);
});

test('a panic is quoted, however its text is split', async () => {
  const child = Object.assign(new EventEmitter(), { stderr: new EventEmitter() });
  watchProcess('it', child);
  for (const char of `thread 'main' ${PANIC}`) child.stderr.emit('data', Buffer.from(char));
  assertPlain(await failure(), /it: panicked at .*\nthe reason/);
});

test("a panic in a page turns others' timeouts into plain errors, too", () => {
  const page = new EventEmitter();
  watchPage(page);
  const [timeout, wrong] = [new DOMException('late', 'TimeoutError'), new TypeError('wrong')];
  page.emit('console', { text: () => 'all is well' });
  assert.equal(blameCrashes(timeout), timeout);
  page.emit('console', { text: () => PANIC });
  assertPlain(blameCrashes(timeout), /^late\na page: panicked at/);
  assert.equal(blameCrashes(wrong), wrong);
});

test('a timeout with a log stays one, unless the log has a panic', async () => {
  assert.equal(withText(await failure(), 'a log').name, 'TimeoutError');
  assertPlain(withText(await failure(), PANIC), /the reason/);
  assertPlain(withText(new Error('wrong'), 'a log'), /^wrong\na log$/);
});

test('a program that does not end times out, and one that fails does not', async () => {
  const run = (script, timeout) =>
    promisify(execFile)(process.execPath, ['-e', script], { timeout }).catch(throwExecError);
  await assert.rejects(run(STAYS, 1), { name: 'TimeoutError' });
  await assert.rejects(run('process.exit(3)', 0), { name: 'Error', code: 3 });
});
