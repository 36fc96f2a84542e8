// Carries out the steps of plan.mjs on a `MixedCluster`. Each step checks that it has had its effect,
// and ends when all members serve again.

import assert from 'node:assert/strict';

import { sleep } from '../../lib/until.mjs';
import { call, peerUrl, read } from './cluster.mjs';

/** The time for which clients work in each state that a step brings about. */
const DWELL_MS = 300;
/** The shortest outage. It exceeds the timeout of the clients, so that some requests fail. */
const OUTAGE_MS = 1200;
/** The length of an outage that may leave the other members without a majority. */
const UNCERTAIN_OUTAGE_MS = 2500;

const FAULTS = { lead, kill: outage, stall: outage, reset: outage, remove, add };

export async function inject(cluster, step) {
  await FAULTS[step.fault](cluster, cluster.slots[step.kind], step);
  await cluster.serve();
  await sleep(DWELL_MS);
}

function lead(cluster, slot) {
  return cluster.retry(`${slot.name} to lead`, async () => {
    const leader = await cluster.leader();
    if (leader === slot) return true;
    await call(leader, 'maintenance/transfer-leadership', { targetID: slot.ids.at(-1) });
    return (await cluster.leader()) === slot;
  });
}

/** Kills a member or cuts it off, and brings it back. Its clients go on trying meanwhile. */
async function outage(cluster, slot, { fault, keepsMajority }) {
  if (fault === 'kill') await slot.host.kill();
  else slot.proxy.cut(fault);
  const others = [...cluster.present].filter((other) => other !== slot);
  await Promise.all([
    assert.rejects(read(slot, OUTAGE_MS), `${slot.name} answers a linearizable read on its own`),
    sleep(keepsMajority ? OUTAGE_MS : UNCERTAIN_OUTAGE_MS),
    keepsMajority && cluster.serve(others),
  ]);
  await sleep(DWELL_MS);
  if (fault === 'kill') await slot.host.start();
  else slot.proxy.heal();
}

/** The removed member is left running, so that its clients go on asking it. */
async function remove(cluster, slot, { leaderFault }) {
  cluster.present.delete(slot);
  await cluster.retry(`the removal of ${slot.name}`, async () => {
    // An earlier attempt may have had its effect without an answer.
    if (!(await cluster.entryOf(slot.name))) return true;
    return call(cluster.any(), 'cluster/member/remove', { ID: slot.ids.at(-1) });
  });
  await disruptLeader(cluster, leaderFault);
  await cluster.retry(`${slot.name} to be gone`, async () => !(await cluster.entryOf(slot.name)));
}

async function add(cluster, slot, { role, leaderFault }) {
  const name = `${slot.kind}-${slot.ids.length + 1}`;
  if (role !== 'guest') {
    const request = { peerURLs: [peerUrl(name)], isLearner: role === 'learner' };
    await cluster.retry(
      `the addition of ${name}`,
      async () =>
        (await cluster.entryOf(name)) ?? call(cluster.any(), 'cluster/member/add', request),
    );
  }
  const link = slot.kind === 'server' ? undefined : await cluster.invite(slot);
  await cluster.startNewcomer(slot, name, link);
  await disruptLeader(cluster, leaderFault);
  if (role === 'learner') await promote(cluster, name);
  await cluster.admitted(slot);
}

async function promote(cluster, name) {
  const { ID, isLearner } = await cluster.retry(`${name} to be listed`, () =>
    cluster.entryOf(name),
  );
  assert.ok(isLearner, `${name} is a learner until it is promoted`);
  await cluster.retry(`the promotion of ${name}`, async () => {
    if (!(await cluster.entryOf(name)).isLearner) return true;
    return call(cluster.any(), 'cluster/member/promote', { ID });
  });
}

async function disruptLeader(cluster, leaderFault) {
  if (!leaderFault) return;
  await sleep(leaderFault.afterMs);
  await outage(cluster, await cluster.leader(), { fault: leaderFault.how, keepsMajority: false });
}
