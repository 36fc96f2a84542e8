// Opens the Durable Objects that the release 2da540c0 has written. Its workerd was killed, so their
// last changes are only in SQLite's write-ahead logs.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { cp, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { scene } from '../lib/scene.mjs';
import { Workerd } from '../lib/workerd.mjs';

const FIXTURE = fileURLToPath(new URL('../directories/2da540c0/objects.tar.gz', import.meta.url));
const ALL_KEYS = { key: btoa('\0'), range_end: btoa('\0') };
// The ids of objects derive from the key of their namespace.
const EDITS = { 'local.capnp': ['uniqueKey = "kvorum-member"', 'uniqueKey = "Member"'] };

for (const [name, members] of [
  ['one', ['1']],
  ['three', ['1', '2', '3']],
]) {
  scene(`the released objects "${name}" open with all their keys`, async (stage) => {
    const env = { KVORUM_MEMBERS: members.join(',') };
    const workerd = stage.ends(await Workerd.start(env, EDITS));
    await workerd.kill();
    await promisify(execFile)('tar', ['-xzf', FIXTURE, '-C', workerd.dir, name]);
    await rm(workerd.objects, { recursive: true });
    await cp(join(workerd.dir, name, 'objects'), workerd.objects, { recursive: true });
    workerd.run();

    const expected = JSON.parse(await readFile(join(workerd.dir, name, 'range.json'), 'utf8'));
    for (const member of members) {
      await workerd.serves(member);
      const { header, kvs } = await workerd.ask('/v3/kv/range', ALL_KEYS, member);
      assert.deepEqual(kvs, expected.kvs);
      assert.equal(header.revision, expected.header.revision);
      assert.equal(header.cluster_id, expected.header.cluster_id);
    }
    const { header } = await workerd.ask('/v3/kv/put', { key: btoa('new') }, members[0]);
    assert.equal(Number(header.revision), Number(expected.header.revision) + 1);
  });
}
