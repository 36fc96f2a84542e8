// Members in Node upgrade data directories that an early version of Kvorum wrote.

import assert from 'node:assert/strict';

import { EARLY, earlyKeys, keysAt, unpack } from '../../lib/early.mjs';
import { NodeMember } from '../../lib/node.mjs';
import { scene } from '../../lib/scene.mjs';

scene('members in Node upgrade the data of an early version and keep all keys', async (stage) => {
  const hub = await stage.hub();
  const members = EARLY.kept.map((name) => new NodeMember(stage.dir, name, [hub], EARLY));
  stage.members.push(...members);
  for (const member of members) {
    unpack(member.name, member.dir);
    member.start();
  }
  await Promise.all(members.map((member) => member.serves()));
  assert.deepEqual(await keysAt(hub.url), earlyKeys());
  await hub.etcdctl.run('put', 'new', 'v');
  // Restart the members, to check that the converted directories can be opened again.
  for (const member of members) {
    await member.kill();
    member.start();
  }
  await Promise.all(members.map((member) => member.serves()));
  assert.equal(await hub.etcdctl.value('new'), 'v');
});
