// Guests that return, at each kind of relay, to a cluster that was rolled back and has removed them.
// crates/dev/sim/src/removal.rs has more stories.

import assert from 'node:assert/strict';
import { cp, readdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { Peers } from '../lib/peers.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { kvorum } from '../package/installed.mjs';

async function ofServer(stage, { hub, staysOpen }) {
  const [server] = await stage.servers(['a'], { start: [], shortTimeouts: true });
  if (hub) server.relays = [hub.url];
  await server.start();
  const operator = kvorum.connect(server.url);
  stage.others.unshift({ end: () => operator.close() });
  const link = async () =>
    (await until('an invitation', () => operator.invite())).replace(
      server.url,
      (hub ?? server).url,
    );
  if (staysOpen) await link();
  const remove = async (name) => {
    const members = await until('the members', () => operator.members());
    const ID = members.find((member) => member.name === name).id;
    await until('the removal', () => operator.call('cluster/member/remove', { ID }));
  };
  return { dir: server.dir, kill: () => server.kill(), start: () => server.start(), link, remove };
}

async function ofWorker(stage) {
  const peers = await Peers.start(stage, { MEMBERS: 1 });
  return {
    dir: join(peers.workerd.project.dir, 'objects'),
    kill: () => peers.workerd.kill(),
    start: () => peers.workerd.run(),
    link: () => peers.invitation(),
    remove: (name) => peers.remove(name),
    refusesUnknown: true,
  };
}

const RELAYS = {
  'a server without other guests': (stage) => ofServer(stage, {}),
  'a server with an open invitation': (stage) => ofServer(stage, { staysOpen: true }),
  'a hub': async (stage) => ofServer(stage, { hub: await stage.hub() }),
  "a cluster's Worker": ofWorker,
};
/** These relays need no inquiry. */
const LETTING_IN = ['a server with an open invitation', 'a hub'];

for (const [relay, begin] of Object.entries(RELAYS)) {
  const play = async (stage) => {
    const cluster = await begin(stage);
    const open = (name, link) => kvorum.open({ name, dir: join(stage.dir, name), join: link });
    let lastLink;
    const visit = async (name) => {
      const etcd = await open(name, async () => (lastLink = await cluster.link()));
      await until('a put', () => etcd.put(name, 'v')).finally(() => etcd.close());
    };
    const whileDown = async (work) => {
      await cluster.kill();
      await work();
      await cluster.start();
    };
    const older = join(stage.dir, 'older');
    for (const name of ['behind', 'warned', 'ahead']) await visit(name);
    await whileDown(() => cp(cluster.dir, older, { recursive: true }));
    await visit('ahead');
    if (cluster.refusesUnknown) await visit('unknown');
    await whileDown(async () => {
      await rm(cluster.dir, { recursive: true });
      await cp(older, cluster.dir, { recursive: true });
    });
    for (const name of ['behind', 'warned', 'ahead']) await cluster.remove(name);
    // An earlier removal has shown a rollback of which the cluster has no trace left.
    await writeFile(join(stage.dir, 'warned', 'newer-changes'), '');

    const returns = async (name, kind) => {
      const refused = () => Promise.reject(new Error('wrong key'));
      await assert.rejects(open(name, refused), { kind });
      const files = await readdir(join(stage.dir, name));
      return [name, 'newer-changes'].filter((file) => files.includes(file));
    };
    assert.deepEqual(await returns('behind', 'InvitationNeeded'), []);
    for (const name of ['ahead', 'warned'])
      assert.deepEqual(await returns(name, 'RemovedAfterRollback'), [name, 'newer-changes']);
    if (!cluster.refusesUnknown) return;

    // The Worker treats a guest whose removal it has forgotten like this one.
    const unknown = join(stage.dir, 'unknown');
    const folders = async () => (await readdir(unknown)).filter((it) => /^unknown/.test(it)).sort();
    await assert.rejects(open('unknown', lastLink), { kind: 'RemovalUnverified' });
    await visit('unknown');
    assert.deepEqual(await folders(), ['unknown', 'unknown~2', 'unknown~kept']);
    await visit('unknown');
    await cluster.remove('unknown');
    await returns('unknown', 'InvitationNeeded');
    assert.deepEqual(await folders(), ['unknown', 'unknown~kept']);
  };
  const long = LETTING_IN.includes(relay);
  scene(`at ${relay}, a removed guest deletes its copy unless that is newer`, play, { long });
}
