// Durable Objects that follow a real etcd, or write an archive.

import assert from 'node:assert/strict';

import { archived, startBucket } from '../lib/archive.mjs';
import { Etcdctl, ctl } from '../lib/etcdctl.mjs';
import { scene } from '../lib/scene.mjs';
import { startEtcd } from '../lib/etcd.mjs';
import { MEMBERS, Workerd } from '../lib/workerd.mjs';

const value = async (edge, member, key) =>
  atob((await edge.serves(member, key)).kvs?.[0].value ?? '');

scene('Durable Objects follow an etcd, also after each of them restarts', async (stage) => {
  const etcd = await startEtcd(stage);
  const upstream = new Etcdctl(etcd.url);
  await upstream.run('put', 'a', 'first');
  const edge = stage.ends(await Workerd.start({ KVORUM_FOLLOW: etcd.url }));
  assert.equal(await value(edge, '1', 'a'), 'first');
  for (const member of MEMBERS) {
    await edge.abort(member);
    await upstream.run('put', 'a', member);
    assert.equal(await value(edge, member, 'a'), member);
    await edge.ask('/v3/kv/put', { key: btoa('b'), value: btoa(member) }, member);
    assert.equal(await upstream.value('b'), member);
  }
  assert.equal(await ctl(edge, 'diff', '--rev=3', '--to-rev=3', '--to', etcd.url), '');
  await etcd.end();
  assert.equal(await ctl(edge, 'get', 'a', '--consistency=s'), 'a\n3\n');
});

scene(
  'a Durable Object follows an etcd that is too large for its memory, or a prefix of it',
  async (stage) => {
    const etcd = await startEtcd(stage);
    const upstream = new Etcdctl(etcd.url);
    for (const key of ['config/b', 'config/a']) await upstream.run('put', key, '1');
    for (let n = 0; n < 20; n += 1)
      await upstream.feed('x'.repeat(1024 * 1024), 'put', `large/${n}`);
    const env = { KVORUM_MEMBERS: '1', KVORUM_FOLLOW: etcd.url };
    const withoutPrefix = stage.ends(await Workerd.start(env));
    assert.equal((await withoutPrefix.serves('1', 'large/19')).kvs[0].mod_revision, '23');

    const edge = stage.ends(await Workerd.start({ ...env, KVORUM_FOLLOW_PREFIX: 'config/' }));
    assert.equal((await edge.serves('1', 'config/a')).kvs[0].mod_revision, '3');
    await upstream.run('put', 'other', 'x');
    assert.equal((await edge.serves('1', 'config/a')).header.revision, '24');

    // Delete a key and compact while the replica is down. It must still detect the deletion.
    await edge.kill();
    for (const line of ['del config/b', 'put config/c 2', 'compact 26']) {
      await upstream.run(...line.split(' '));
    }
    edge.run();
    await edge.serves('1', 'config/c');
    assert.equal(await ctl(edge, 'get', '--prefix', 'config/'), 'config/a\n1\nconfig/c\n2\n');
  },
);

scene('Durable Objects restore an earlier revision from a bucket', async (stage) => {
  const env = {
    ...(await startBucket(stage)),
    KVORUM_ARCHIVE: 's3://bucket',
    KVORUM_ARCHIVE_INTERVAL: '200ms',
  };
  env.KVORUM_ARCHIVE_KEY = 'k'.repeat(32);
  const first = stage.ends(await Workerd.start(env));
  await archived(first);
  await ctl(first, 'put', 'a', 'kept');
  for (const member of MEMBERS) await first.abort(member);
  await first.serves('1');
  await ctl(first, 'del', 'a');
  await archived(first);
  await first.kill();

  const second = stage.ends(await Workerd.start({ ...env, KVORUM_ARCHIVE_RESTORE: '2' }));
  for (const member of MEMBERS) assert.equal(await value(second, member, 'a'), 'kept');
  await archived(second);
});
