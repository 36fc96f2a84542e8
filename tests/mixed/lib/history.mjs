// One history: clients work at a new mixed cluster during the faults of a seed, and etcd's checker
// judges what they have seen.

import assert from 'node:assert/strict';
import { appendFile, cp, mkdir } from 'node:fs/promises';
import { basename, join } from 'node:path';

import { HUB_GONE } from '../../lib/scene.mjs';
import { check, record } from './checker.mjs';
import { MixedCluster } from './cluster.mjs';
import { inject } from './faults.mjs';
import { KINDS } from './hosts.mjs';
import { describe, planOf } from './plan.mjs';

/** The bound on a history, from its first request to its verdict. */
export const HISTORY_MS = 480_000;

/** Records a history in `dir`, and fails unless it is valid and complete. */
export async function playHistory(stage, seed, dir) {
  stage.expects(...HUB_GONE, /ERR_(CONNECTION_RESET|EMPTY_RESPONSE|SOCKET_NOT_CONNECTED)/);
  const plan = planOf(seed);
  console.log(`seed ${seed}: ${plan.map(describe).join('; ')}`);
  const cluster = await MixedCluster.start(stage);
  const finish = await record(stage, dir, Object.values(cluster.slots));
  let timer;
  const late = new Promise((resolve) => {
    timer = setTimeout(resolve, HISTORY_MS, [`no verdict after ${HISTORY_MS} ms`]);
  });
  const judged = judge(cluster, { seed, plan, dir, finish }).catch((error) => [error.stack]);
  const problems = await Promise.race([judged, late]);
  clearTimeout(timer);
  if (problems.length === 0) return;
  await mkdir(dir, { recursive: true });
  const logs = stage.members.map(({ name, log }) => `--- ${name}\n${log}`);
  await appendFile(join(dir, 'failure.txt'), [...problems, ...logs].join('\n'));
  const cause = problems.join('\n');
  console.log(cause);
  throw new Error(`the history of seed ${seed} has failed; its report is in ${dir}`, { cause });
}

/** Returns all problems. The history is checked even if a step fails, which a violation may cause. */
async function judge(cluster, { seed, plan, dir, finish }) {
  const [problems, timeline, started] = [[], [], performance.now()];
  const attempt = (work) => work().catch((error) => problems.push(error.stack));
  const seconds = () => ((performance.now() - started) / 1000).toFixed(1);
  const note = (text) => {
    timeline.push(`${seconds()} s: ${text}\n`);
    console.log(`seed ${seed} at ${seconds()} s: ${text}`);
  };
  await attempt(async () => {
    for (const step of plan) {
      note(describe(step));
      await inject(cluster, step);
    }
  });
  note('no more faults');
  const { tallies, error } = await finish();
  await attempt(async () => assertCoverage(cluster, tallies));
  await attempt(async () => assert.equal((await cluster.hashes()).size, 1, 'the keys differ'));
  await saveLogs(cluster, dir);
  await appendFile(join(dir, 'faults.txt'), timeline.join(''));
  const verdict = await check(dir);
  console.log(
    `seed ${seed}: ${verdict ? 'rejected' : 'valid'} after ${seconds()} s; ${summary(tallies)}`,
  );
  return [verdict, error, ...problems].filter(Boolean);
}

/** Asserts that each kind has answered its own clients, and that these have met the faults. */
function assertCoverage(cluster, tallies) {
  for (const kind of KINDS) {
    const strangers = tallies[kind].memberIds.filter((id) => !cluster.slots[kind].ids.includes(id));
    assert.deepEqual(strangers, [], `other members have answered the clients of the ${kind}`);
  }
  assert.ok(
    KINDS.some((kind) => tallies[kind].failed > 0),
    'no fault has hit a request',
  );
}

/** Ends the members, and puts the logs that are in ordinary files where the checker reads them. */
async function saveLogs(cluster, dir) {
  for (const { host } of Object.values(cluster.slots)) await host.kill();
  for (const { host, name } of cluster.present) {
    if (!host.dir) continue;
    const filter = (path) => path === host.dir || basename(path).startsWith('log-');
    await cp(host.dir, join(dir, `server-${name}`), { recursive: true, filter });
  }
}

function summary(tallies) {
  const line = ([kind, { reads, writes, transactions, leases, events, failed }]) =>
    `${kind}: ${reads} reads, ${writes} writes, ${transactions} transactions, ${leases} of leases, ` +
    `${events} events, ${failed} failed`;
  return Object.entries(tallies).map(line).join('; ');
}
