// Backups, exports and restores of `openStore`. tabs.test.mjs has those in a browser.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { createHash } from 'node:crypto';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { writeExamples } from '../lib/manual.mjs';
import { test } from '../lib/slow.mjs';
import { kvorum, project } from './installed.mjs';

const { Code, openStore, restoreStore } = kvorum;
const dirOf = (name) => join(project.dir, name);
const bytesOf = async (stream) => Buffer.from(await new Response(stream).arrayBuffer());
const keysOf = async (etcd) => (await etcd.get('', { prefix: true })).kvs;

async function using(name, work) {
  const etcd = await openStore({ dir: dirOf(name) });
  return work(etcd).finally(() => etcd.close());
}

test('a backup and an export keep their revision beside writes', () =>
  using('source', async (etcd) => {
    const fill = async (letter) => {
      for (let key = 0; key < 100; key += 1) await etcd.put(`k${key}`, letter.repeat(30_000));
    };
    await fill('a');
    const [expected, backup, exported] = [
      await keysOf(etcd),
      await etcd.backup(),
      await etcd.export(),
    ];
    await fill('b');
    const lines = String(await bytesOf(exported)).split(/(?<=\n)/);
    const end = JSON.parse(lines.pop());
    assert.deepEqual(end, {
      keys: '100',
      sha256: createHash('sha256').update(lines.join('')).digest('hex'),
    });
    assert.equal(JSON.parse(lines.shift()).revision, '101');
    assert.ok(lines.every((line) => atob(JSON.parse(line).value) === expected[0].value));
    await fill('c');
    await restoreStore({ dir: dirOf('copy'), backup });
    assert.deepEqual(await using('copy', keysOf), expected);
  }));

test('a restore takes a whole backup, and only into a new directory', async () => {
  const backup = await using('small', async (etcd) => {
    await etcd.put('key', 'a value');
    return bytesOf(await etcd.backup());
  });
  const flipped = Buffer.from(backup);
  flipped[flipped.indexOf('a value')] ^= 1;
  for (const bad of [backup.subarray(0, -32), flipped])
    await assert.rejects(restoreStore({ dir: dirOf('retried'), backup: bad }), /backup is refused/);
  await assert.rejects(using('retried', keysOf), /restore into .* has not finished/);
  await restoreStore({ dir: dirOf('retried'), backup: new Blob([backup]) });
  await using('retried', (etcd) => etcd.put('later', ''));
  for (const dir of [dirOf('retried'), project.dir])
    await assert.rejects(restoreStore({ dir, backup }), { code: Code.AlreadyExists });
  let isCanceled = false;
  const stream = new ReadableStream({ cancel: () => (isCanceled = true) });
  await assert.rejects(restoreStore({ dir: project.dir, backup: stream }), /not empty/);
  assert.ok(isCanceled);
  assert.equal((await using('retried', keysOf)).length, 2);
  await assert.rejects(restoreStore({ dir: dirOf('none'), backup: 'a.db' }), TypeError);
});

test('an export takes a prefix, and both streams end with their signal', () =>
  using('options', async (etcd) => {
    for (const key of ['ann/1', 'ann0', 'bob/1']) await etcd.put(key, 'x'.repeat(100_000));
    const lines = String(await bytesOf(await etcd.export({ prefix: 'ann/' })))
      .trim()
      .split('\n');
    assert.deepEqual(
      lines.slice(1, -1).map((line) => atob(JSON.parse(line).key)),
      ['ann/1'],
    );
    await assert.rejects(etcd.export({ prefix: true }), TypeError);
    for (const method of ['backup', 'export']) {
      await assert.rejects(etcd[method]({ signal: AbortSignal.abort() }), { name: 'AbortError' });
      const abort = new AbortController();
      const reader = (await etcd[method]({ signal: abort.signal })).getReader();
      await reader.read();
      abort.abort();
      await assert.rejects(reader.read(), { name: 'AbortError' });
    }
  }));

test("the manual's backup to a file restores", async () => {
  await using('data', (etcd) => etcd.put('key', 'saved'));
  await writeExamples(project, 'runtimes.md');
  await promisify(execFile)(process.execPath, ['backup.mjs'], { cwd: project.dir });
  assert.equal((await using('data', keysOf))[0].value, 'saved');
  assert.equal((await stat(join(project.dir, 'backup.db'))).mode & 0o077, 0);
});
