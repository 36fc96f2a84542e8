// Three guests write numbered notes, while their lines and the cluster's leader fail.
// KVORUM_SEED=N repeats the faults, and KVORUM_NOTES_SECONDS=N sets their duration.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { ctl } from '../lib/etcdctl.mjs';
import { scene } from '../lib/scene.mjs';
import { seeds } from '../lib/seeds.mjs';
import { fill, startSlowLine } from '../lib/slow_line.mjs';
import { sleep, until } from '../lib/until.mjs';
import { kvorum } from './installed.mjs';

const DURATION_MS = 1000 * Number(process.env.KVORUM_NOTES_SECONDS ?? 180);
const NOTE_INTERVAL_MS = 250;
const DELAY_MS = 25;
const FAST_BYTES_PER_SECOND = 1e7;
const SLOW_BYTES_PER_SECOND = 50_000;
/** A slow line needs longer for these pictures than etcd lets a request wait. */
const PICTURE_BYTES = 500_000;

const FAULTS = {
  async reset({ line, random }) {
    line.cut(true);
    await sleep(3000 * random());
    line.cut(false);
  },
  async 'silent socket'({ line }) {
    line.silence();
    await sleep(2000);
  },
  async 'slow line'({ line, servers }) {
    line.bytesPerSecond = SLOW_BYTES_PER_SECOND;
    await until('the pictures', () => fill(servers[0].url, PICTURE_BYTES).then(() => true));
    await sleep((1000 * PICTURE_BYTES) / SLOW_BYTES_PER_SECOND);
    line.bytesPerSecond = FAST_BYTES_PER_SECOND;
  },
  async 'moved leader'({ servers }) {
    await until('a transfer', async () => {
      const leader = await leaderOf(servers);
      const { memberId } = await clientOf(servers.find((other) => other !== leader)).status();
      return clientOf(leader).call('maintenance/transfer-leadership', { targetID: memberId });
    });
  },
  async 'killed leader'({ servers, random }) {
    const leader = await leaderOf(servers);
    await leader.kill();
    await sleep(3000 * random());
    await leader.start();
  },
};

const clientOf = (server) => (server.client ??= kvorum.connect(server.url));

function leaderOf(servers) {
  return until('a leader', async () => {
    const statuses = await Promise.all(servers.map((server) => clientOf(server).status()));
    return servers[statuses.findIndex(({ isLeader }) => isLeader)];
  });
}

function randomOf(seed) {
  let state = seed * 2654435761 + 1;
  return () => (state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32;
}

async function joinAt(stage, server, interactive) {
  const { port } = new URL(server.url);
  const line = await startSlowLine(stage, FAST_BYTES_PER_SECOND, port, DELAY_MS);
  const link = await until('an invitation', () => ctl(server, 'member', 'invite'));
  const etcd = await kvorum.open({
    dir: join(stage.dir, `guest-${server.name}`),
    join: link.trim().replace(server.url, line.url),
    offline: true,
    interactive,
  });
  stage.others.unshift({ end: () => etcd.close() });
  return { name: server.name, line, etcd, interactive };
}

function countBy(names) {
  const counts = {};
  for (const name of names) counts[name] = (counts[name] ?? 0) + 1;
  return JSON.stringify(counts);
}

async function play(stage) {
  const [seed] = seeds(1);
  const random = randomOf(seed);
  const pick = (items) => items[Math.floor(random() * items.length)];
  const servers = await stage.servers(['a', 'b', 'c'], { shortTimeouts: true });
  const guests = [];
  for (const server of servers) guests.push(await joinAt(stage, server, server.name !== 'a'));

  const writes = [];
  const timer = setInterval(() => {
    for (const { name, etcd, interactive } of guests) {
      const key = `notes/${name}/${writes.length}`;
      const put = etcd.put(key, '').catch((error) => ({ error }));
      writes.push(put.then(({ revision, error }) => ({ key, interactive, revision, error })));
    }
  }, NOTE_INTERVAL_MS);
  stage.ends({ end: () => clearInterval(timer) });
  const faults = [];
  for (const end = Date.now() + DURATION_MS; Date.now() < end;) {
    faults.push(pick(Object.keys(FAULTS)));
    await FAULTS[faults.at(-1)]({ line: pick(guests).line, servers, random });
    await sleep(3000 * random());
  }
  clearInterval(timer);

  const notes = await Promise.all(writes);
  const { kvs } = await clientOf(await leaderOf(servers)).get('notes/', { prefix: true });
  const saved = new Map(kvs.map((kv) => [kv.key, kv]));
  const failed = notes.filter(({ error }) => error);
  const unknown = failed.filter(({ error }) => !error.notApplied);
  console.log(
    `seed ${seed}: ${notes.length} notes through ${countBy(faults)}: ${saved.size} saved, ` +
      `${failed.length - unknown.length} not applied, ${unknown.length} unknown ` +
      countBy(unknown.map(({ error }) => error.message)),
  );
  for (const { key, interactive, revision, error } of notes) {
    assert.ok((saved.get(key)?.version ?? 0) <= 1, `${key} is saved twice`);
    if (!error) assert.equal(saved.get(key)?.modRevision, revision, `${key} is lost`);
    if (error?.notApplied) assert.ok(!saved.has(key) && !interactive, `${key}: ${error.message}`);
  }
  // No guest restarts, and the servers keep more entries than an outage makes a guest miss.
  assert.equal(unknown.length, 0);
}

scene('no note of a guest is saved twice, lost, or of unknown outcome', play, {
  long: true,
  timeout: DURATION_MS + 300_000,
});
