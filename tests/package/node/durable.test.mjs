// What the files of Node, Deno and Bun do where syncs or the free space are not as usual.

import assert from 'node:assert/strict';
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join, relative } from 'node:path';
import { test } from 'node:test';

import { Directory } from '../../../worker/package/node/directory.js';
import { NodeFiles } from '../../../worker/package/node/files.mjs';
import { replacing } from '../../../worker/package/node/replacing.js';
import { kvorum } from '../installed.mjs';

const MIB = 1024 * 1024;

const failWith = (code) => () => {
  throw Object.assign(new Error(code), { code });
};

function scratch(t) {
  const dir = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'kvorum-test-')));
  t.after(() => fs.rmSync(dir, { recursive: true }));
  return dir;
}

/** Replaces a function of `node:fs` until the test ends. */
function replace(t, name, other) {
  const { mock } = t.mock.method(fs, name, other);
  syncBuiltinESMExports();
  t.after(() => {
    mock.restore();
    syncBuiltinESMExports();
  });
  return mock;
}

/** Sets a property until the test ends. */
function pretend(t, object, name, value) {
  const before = Object.getOwnPropertyDescriptor(object, name);
  Object.defineProperty(object, name, { value, configurable: true });
  t.after(() => (before ? Object.defineProperty(object, name, before) : delete object[name]));
}

const CREATORS = {
  openStore: async (dir) => (await kvorum.openStore({ dir, threads: false })).close(),
  'a member': async (dir) => (await NodeFiles.open(dir)).close(),
  'a replacement': (dir) => replacing.refuseIfOpen(dir),
  'an archive': (dir) => new Directory(dir).write('name', new Uint8Array(1)),
};

for (const [name, create] of Object.entries(CREATORS)) {
  test(`${name} syncs each new directory into its parent`, async (t) => {
    const [root, synced] = [scratch(t), new Set()];
    replace(t, 'fsyncSync', (fd) => synced.add(fs.fstatSync(fd).ino));
    await create(relative('.', join(root, 'a/b/c')));
    const unsynced = ['.', 'a', 'a/b'].filter((it) => !synced.has(fs.statSync(join(root, it)).ino));
    assert.deepEqual(unsynced, []);
  });
}

test('a directory that cannot be synced is used, and a sync that fails names it', async (t) => {
  const root = scratch(t);
  let code = 'EINVAL';
  replace(t, 'fsyncSync', (fd) => fs.fstatSync(fd).isDirectory() && failWith(code)());
  const files = await NodeFiles.open(join(root, 'member'));
  files.open('log-00000001').close();
  code = 'EIO';
  const message = `cannot sync the directory ${root}/member: EIO`;
  assert.throws(() => files.open('log-00000002'), { code, message });
  code = 'ENOSPC';
  assert.throws(() => files.open('log-00000003'), { name: 'QuotaExceededError' });
  files.close();
});

test('free space that is not known is no full disk', async (t) => {
  const files = await NodeFiles.open(scratch(t));
  const file = files.open('store-00000001');
  let answer;
  replace(t, 'statfsSync', () => answer());
  for (answer of [
    failWith('ENOSYS'),
    () => ({ blocks: 0, bavail: 0, bsize: 4096 }),
    () => ({ blocks: 4096, bavail: 488475719, bsize: 0 }),
    () => ({ blocks: 5, bavail: -1046435111, bsize: 4096 }),
  ]) {
    assert.equal(files.freeBytes, undefined);
    file.truncate(file.getSize() + 9 * MIB);
  }
  answer = () => ({ blocks: 5, bavail: 0, bsize: 4096 });
  assert.throws(() => file.truncate(90 * MIB), { name: 'QuotaExceededError' });
  file.close();
  files.close();
});

test("in Bun on macOS, a flush also empties the drive's cache", async (t) => {
  const files = await NodeFiles.open(scratch(t));
  const [file, calls] = [files.open('log-00000001'), []];
  const fcntl = (fd, command) => calls.push([fs.fstatSync(fd).isFile(), command]);
  const ffi = { dlopen: () => ({ symbols: { fcntl } }) };
  replace(t, 'fdatasyncSync', () => calls.push('fdatasync'));
  pretend(t, process, 'platform', 'darwin');
  file.flush();
  pretend(t, process.versions, 'bun', '1.5.0');
  pretend(t, process, 'getBuiltinModule', (name) => name === 'bun:ffi' && ffi);
  file.flush();
  assert.deepEqual(calls, ['fdatasync', 'fdatasync', [true, 51]]);
  file.close();
  files.close();
});
