// The storages of an archive that the JavaScript hosts give to the sidecar. The sidecar repeats a
// request if its error is named TransientError, and uses `write` if `create` cannot be trusted.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import fs from 'node:fs/promises';
import { createServer } from 'node:http';
import { syncBuiltinESMExports } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';

import { R2 } from '../../../worker/package/cloudflare/object/r2.js';
import { Directory } from '../../../worker/package/node/directory.js';
import { S3, unreadVariables } from '../../../worker/package/host/s3.js';

const BYTES = new Uint8Array([1]);
const KEYS = { AWS_ACCESS_KEY_ID: 'dummy', AWS_SECRET_ACCESS_KEY: 'dummy' };

/** Serves requests with `answer` until the test ends. Returns the variables for a client. */
async function serve(t, answer) {
  const server = createServer((request, response) =>
    request.resume().on('end', () => answer(request, response)),
  );
  await once(server.listen(0, '127.0.0.1'), 'listening');
  t.after(() => server.close().closeAllConnections());
  return { ...KEYS, AWS_ENDPOINT_URL: `http://127.0.0.1:${server.address().port}` };
}

test('S3 marks the failures that may pass', async (t) => {
  let answer;
  const s3 = new S3('s3://b/p', await serve(t, (_, response) => answer(response)));
  const create = () => s3.create('a', BYTES).catch(({ name }) => name);
  const expected = [
    [[200], true],
    [[412], false],
    [[400, 403, 501], 'Error'],
    [[409, 429, 500, 503], 'TransientError'],
  ];
  for (const [statuses, result] of expected) {
    for (const status of statuses) {
      answer = (response) => response.writeHead(status).end();
      assert.equal(await create(), result, `${status}`);
    }
  }
  answer = (response) => response.destroy();
  assert.equal(await create(), 'TransientError');
  answer = (response) =>
    response.writeHead(200, { 'content-length': 9 }).write('half', () => response.destroy());
  await assert.rejects(s3.read('a'), { name: 'TransientError' });
});

test('S3 keeps a prefix as it is, and writes without a condition', async (t) => {
  const seen = [];
  const env = await serve(t, ({ url, headers }, response) => {
    seen.push([decodeURIComponent(url), headers['if-none-match']]);
    response.end('<Key>é~%#*?[@]&amp;/c/1</Key>');
  });
  const s3 = new S3('s3://b/é~%#*?[@]&', env);
  await s3.create('c/1', BYTES);
  await s3.write('c/1', BYTES);
  assert.deepEqual(seen, [
    ['/b/é~%#*?[@]&/c/1', '*'],
    ['/b/é~%#*?[@]&/c/1', undefined],
  ]);
  assert.deepEqual(await s3.list('c', ''), ['c/1']);
  assert.throws(() => new S3('s3://b/a/../c', env), /as a part/);
  assert.throws(() => new S3('s3://id:a/b@bucket', env), /put the credentials/);
});

test('S3 names the variables that it does not read', async (t) => {
  assert.throws(() => new S3('s3://b', { AWS_PROFILE: 'p' }), /AWS_PROFILE is not read/);
  const env = {
    ...(await serve(t, (_, response) => response.destroy())),
    AWS_CA_BUNDLE: 'ca',
    HTTPS_PROXY: 'p',
  };
  await assert.rejects(
    new S3('s3://b', env).read('a'),
    /AWS_CA_BUNDLE is not read.*HTTPS_PROXY is not read/,
  );
  assert.deepEqual(unreadVariables({ ...env, NODE_EXTRA_CA_CERTS: 'ca', NO_PROXY: '*' }), []);
});

test('R2 marks the failures of its binding, and not a missing object', async () => {
  const fail = () => Promise.reject(new Error('internal error (10001)'));
  const r2 = new R2('r2://B/p', { B: { put: fail, get: fail, delete: fail, list: fail } });
  for (const method of ['create', 'write', 'read', 'remove', 'list', 'directories']) {
    await assert.rejects(r2[method]('a', ''), { name: 'TransientError' }, method);
  }
  await assert.rejects(new R2('r2://B', { B: { put: fail, get: async () => null } }).read('a'), {
    name: 'Error',
  });
});

test('a directory without hard links refuses the condition, and takes writes', async (t) => {
  const path = await fs.mkdtemp(join(tmpdir(), 'kvorum-'));
  t.after(() => fs.rm(path, { recursive: true }));
  const directory = new Directory(join(path, 'new'));
  assert.deepEqual(
    [await directory.create('c/1', BYTES), await directory.create('c/1', BYTES)],
    [true, false],
  );

  const link = t.mock.method(fs, 'link', () =>
    Promise.reject(Object.assign(new Error('no links'), { code: 'EPERM' })),
  );
  syncBuiltinESMExports();
  await assert.rejects(directory.create('c/2', BYTES), { name: 'Error', code: 'EPERM' });
  await directory.write('c/2', BYTES);
  link.mock.restore();
  syncBuiltinESMExports();

  await fs.writeFile(join(path, 'new/c/3'), '');
  assert.deepEqual(await directory.list('c', ''), ['c/1', 'c/2']);
  assert.deepEqual([...(await directory.read('c/2'))], [1]);
});
