// etcd's robustness checker on a cluster of a tab, a Durable Object, a member in Node and a server.
//
// KVORUM_ROUNDS=N plays N histories with new seeds, and KVORUM_SEED=S begins with that seed. A seed
// repeats the faults, but neither the requests nor the timing.

import assert from 'node:assert/strict';
import { randomInt } from 'node:crypto';
import { cp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe } from 'node:test';

import { scene } from '../lib/scene.mjs';
import { check } from './lib/checker.mjs';
import { dropEvent, makeReadStale } from './lib/forge.mjs';
import { HISTORY_MS, playHistory } from './lib/history.mjs';
import { playPeers } from './lib/peers.mjs';

/** The seed of a usual run: a guest leads, a learner is promoted, and leaders are cut off and killed. */
const USUAL_SEED = 1185;
/** Histories wait for most of their time, for elections and for the cluster to count as healthy. */
const AT_A_TIME = 2;

const { KVORUM_ROUNDS, KVORUM_SEED } = process.env;
const first = Number(KVORUM_SEED ?? (KVORUM_ROUNDS ? randomInt(1e9) : USUAL_SEED));

describe('histories of a mixed cluster', { concurrency: AT_A_TIME }, () => {
  for (let seed = first; seed < first + Number(KVORUM_ROUNDS ?? 1); seed += 1) {
    const play = async (stage) => {
      const dir = join(tmpdir(), `kvorum-history-${seed}-${process.pid}`);
      await playHistory(stage, seed, dir);
      if (!KVORUM_ROUNDS) await assertForgeriesFail(stage, dir);
      await rm(dir, { recursive: true });
    };
    // The limit of the history must come first, because it saves a report.
    const options = { timeout: 4 * HISTORY_MS };
    scene(`the history of seed ${seed} is linearizable, and its watches are right`, play, options);
    const withoutHub = async (stage) => {
      const dir = join(tmpdir(), `kvorum-peers-${seed}-${process.pid}`);
      await playPeers(stage, seed, dir);
      await rm(dir, { recursive: true });
    };
    scene(`so is that of seed ${seed} without a hub`, withoutHub, {
      ...options,
      long: !KVORUM_ROUNDS,
    });
  }
});

/** The checker rejects a valid history after each of these changes. */
async function assertForgeriesFail(stage, dir) {
  const forgeries = [
    [makeReadStale, /^linearization: Failure: illegal/m],
    [dropEvent, /^watches: Failure: broke Reliable/m],
  ];
  for (const [forge, verdict] of forgeries) {
    const copy = join(stage.dir, forge.name);
    await cp(dir, copy, { recursive: true });
    await forge(copy);
    assert.match((await check(copy)) ?? 'accepted', verdict);
  }
}
