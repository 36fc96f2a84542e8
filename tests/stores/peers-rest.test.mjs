// Guests at rest, and what they cost. The long form has a full class, and prints its bill for a day.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { LINK_REST_MS } from '../../worker/package/generated/constants.js';
import { ctl } from '../lib/etcdctl.mjs';
import { Peers } from '../lib/peers.mjs';
import { scene } from '../lib/scene.mjs';
import { startSlowLine } from '../lib/slow_line.mjs';
import { sleep, until } from '../lib/until.mjs';

/** Cloudflare's limits for a day. It bills twenty incoming messages as one request. */
const FREE_PLAN = { requests: 100_000, rows: 100_000, gigabyteSeconds: 13_000 };
const DAY_MS = 86_400_000;
const CLASS = 39;

const hasValue = (etcd, value) =>
  until(value, async () => (await etcd.get('k', { serializable: true })).kvs[0]?.value === value);

/** Waits until a line has carried nothing for longer than two keepalives. */
async function untilAtRest(line) {
  const bytes = () => line.up.bytes + line.down.bytes;
  const isAtRest = async () => {
    const before = bytes();
    await sleep(4500);
    return bytes() === before;
  };
  await until('a rest', isAtRest, 60_000);
}

scene(
  'a guest rests at an object and at a server, and is there for the next write',
  async (stage) => {
    const peers = await Peers.start(stage, { MEMBERS: 1 });
    const [server] = await stage.servers(['a'], { shortTimeouts: true });
    const play = async (name, url, link, put) => {
      const line = await startSlowLine(stage, 10_000_000, new URL(url).port, 0);
      const states = [];
      const etcd = await peers.guest(name, { join: link.trim().replace(url, line.url) });
      etcd.live('k', { onStatus: ({ state }) => states.push(state) }).subscribe(() => {});
      await untilAtRest(line);
      const shown = states.length;
      await put('far');
      await hasValue(etcd, 'far');
      await etcd.put('k', 'near');
      assert.deepEqual(new Set(states.slice(shown - 1)), new Set(['connected']));
    };
    await Promise.all([
      play('ann', peers.url, await peers.invitation(), (value) =>
        peers.call('kv/put', { key: btoa('k'), value: btoa(value) }),
      ),
      play('bo', server.url, await ctl(server, 'member', 'invite'), (value) =>
        ctl(server, 'put', 'k', value),
      ),
    ]);
  },
);

scene(
  'a guest at rest replaces a dead link without a call',
  async (stage) => {
    const peers = await Peers.start(stage);
    const line = await startSlowLine(stage, 10_000_000, new URL(peers.url).port, 0);
    const link = (await peers.invitation()).replace(peers.url, line.url);
    const etcd = await peers.guest('ann', { join: link });
    await untilAtRest(line);
    line.silence();
    await peers.call('kv/put', { key: btoa('k'), value: btoa('missed') });
    await sleep(LINK_REST_MS);
    await hasValue(etcd, 'missed');
  },
  { long: true },
);

scene(
  'one object with a full class fits the free plan',
  async (stage) => {
    const files = { 'bill.js': await readFile(new URL('../lib/bill.js', import.meta.url), 'utf8') };
    const peers = await Peers.start(stage, { MEMBERS: 1, HISTORY: '1h' }, files);
    const guests = await Promise.all(Array.from({ length: CLASS }, (_, n) => peers.guest(`g${n}`)));
    await sleep(20_000);
    await peers.order('count');
    const watchedMs = 5 * LINK_REST_MS;
    await sleep(watchedMs);
    const { sockets, received, sent, alarms, rows } = JSON.parse(await peers.order('count'));
    const daily = (count) => Math.round((count * DAY_MS) / watchedMs);
    const bill = {
      requests: daily(received / 20 + alarms),
      rows: daily(rows),
      gigabyteSeconds: (0.128 * DAY_MS) / 1000,
    };
    const rate = (1000 * (received + sent)) / watchedMs / CLASS;
    console.log(`a day: ${JSON.stringify(bill)}; ${rate.toFixed(2)} messages a second for a guest`);
    assert.equal(sockets, 0);
    assert.ok(rate <= 0.2 && alarms > 0);
    for (const [name, limit] of Object.entries(FREE_PLAN)) assert.ok(bill[name] < limit, name);
    await guests[0].put('k', 'after');
    for (const etcd of guests) await hasValue(etcd, 'after');
    await sleep(10_000);
    const write = JSON.parse(await peers.order('count'));
    console.log(`a single write: ${write.received / 20} requests, ${write.rows} rows`);
  },
  { long: true, timeout: 600_000 },
);
