// Opens the stores that the release 3a1c10af has written. Its workerd was killed, so their last
// changes are only in SQLite's write-ahead logs.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';

const FIXTURE = fileURLToPath(new URL('../directories/3a1c10af/stores.tar.gz', import.meta.url));
const ALL_KEYS = { key: btoa('\0'), range_end: btoa('\0') };

scene('the released stores open with all their keys', async (stage) => {
  const stores = await Stores.start(stage, { uniqueKey: 's' });
  const { dir } = stores.project;
  await stores.kill();
  await rm(join(dir, 'objects'), { recursive: true });
  await promisify(execFile)('tar', ['-xzf', FIXTURE, '-C', dir]);
  await stores.run();

  for (const [name, expected] of Object.entries(
    JSON.parse(await readFile(join(dir, 'range.json'), 'utf8')),
  )) {
    const token = await stores.token(name);
    const ask = async (path, body) => (await stores.post(token, path, body)).json();
    // A key with a lease may have expired since, so read at the revision of the release.
    const { header, kvs } = await ask('kv/range', {
      ...ALL_KEYS,
      revision: expected.header.revision,
    });
    assert.deepEqual([header.cluster_id, kvs], [expected.header.cluster_id, expected.kvs]);
    const put = await ask('kv/put', { key: btoa('new') });
    assert.ok(Number(put.header.revision) > Number(expected.header.revision));
  }
});
