// One history without a hub: clients work at two guests and a server, which have joined three Durable
// Objects at their own address. Objects fail, lead by turns, and are deployed anew.

import assert from 'node:assert/strict';
import { cp } from 'node:fs/promises';
import { basename, join } from 'node:path';

import { Peers } from '../../lib/peers.mjs';
import { startSlowLine } from '../../lib/slow_line.mjs';
import { sleep, until } from '../../lib/until.mjs';
import { check, record } from './checker.mjs';

/** The time for which clients work in each state. It exceeds their timeout. */
const DWELL_MS = 1500;
/** The least writes between two faults. */
const REVISIONS = 150;

/** Records a history in `dir`, and fails unless it is valid. The seed chooses the first fault. */
export async function playPeers(stage, seed, dir) {
  const peers = await Peers.start(stage);
  const line = await startSlowLine(stage, 5_000_000, new URL(peers.url).port, 10);
  const listen = 'http://127.0.0.1:0';
  const link = (await peers.invitation()).replace(peers.url, line.url);
  const near = await peers.guest('near', { listen });
  const far = await peers.guest('far', { listen, join: link, offline: true });
  const server = await peers.server('server', await peers.invitation());
  const clients = [near, far, peers.kvorum.connect(server.url)];
  const serve = async () => {
    for (const etcd of clients) await until('a read', () => etcd.get('k'), 60_000);
    await sleep(DWELL_MS);
  };
  const faults = [
    async () => peers.order('abort', await peers.leader()),
    async () => {
      const leader = await peers.leader();
      const { ID } = (await peers.members()).find(({ name }) => name === `${(leader % 3) + 1}`);
      await peers.post('maintenance/transfer-leadership', { targetID: ID }, leader);
    },
    async () => {
      await peers.order('down', await peers.leader());
      await serve();
      await peers.order('up');
    },
    () => peers.workerd.deploy(),
    async () => {
      line.cut(true);
      await assert.rejects(far.get('k'), /does not reach|cannot connect to ws:/);
      line.cut(false);
    },
  ];
  await serve();
  const revision = async () => (await until('a read', () => far.get('k'))).revision;
  const slots = Object.entries({ near, far, server }).map(([kind, { url }]) => ({ kind, url }));
  const finish = await record(stage, dir, slots);
  for (const step of faults.keys()) {
    await serve();
    const enough = (await revision()) + REVISIONS;
    await until('the clients to write', async () => (await revision()) >= enough, 120_000);
    await faults[(seed + step) % faults.length]();
    await peers.formed();
  }
  await serve();
  const { tallies, error } = await finish();
  assert.equal(error, undefined);
  assert.ok(tallies.far.failed > 0, 'no fault has hit a request');
  assert.equal((await peers.hashes(clients)).size, 1);
  await server.kill();
  const filter = (path) => path === server.dir || basename(path).startsWith('log-');
  await cp(server.dir, join(dir, 'server-server'), { recursive: true, filter });
  assert.equal(await check(dir), undefined, `the report is in ${dir}`);
  console.log(`seed ${seed}: valid; ${JSON.stringify(tallies)}`);
}
