// A browser on a phone's line.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { scene } from '../lib/scene.mjs';
import { fill, startSlowLine } from '../lib/slow_line.mjs';
import { PRACTICE } from './lib/learner.mjs';

const SLOW_MS = 90_000;

/** A hub whose members run in Node, and a browser behind a line that is still fast. */
async function start(stage) {
  const line = await startSlowLine(stage, Infinity);
  // The hub redirects pages to its first address.
  const urls = `${line.url},http://127.0.0.1:${line.port}`;
  const hub = await stage.hub({ port: line.port, flags: ['--advertise-client-urls', urls] });
  await Promise.all(stage.nodes(hub, ['1', '2', '3']).map((node) => node.serves()));
  return { line, hub, phone: await stage.browser(line) };
}

scene('a tab joins through a slow line, and shows how far it is', async (stage) => {
  const { line, hub, phone } = await start(stage);
  await fill(hub.url, 3_000_000);
  const { search, hash } = new URL((await ctl(hub, 'member', 'invite')).trim());
  // A cluster for practice brings the site's files into the cache while the line is fast.
  const practice = await phone.open(PRACTICE);
  await practice.leader();
  await practice.close();
  line.bytesPerSecond = 200_000;
  const before = line.down.bytes;
  const guest = await phone.open(`/${search}${hash}&member=phone`);
  await guest.member('phone', { note: /^Catching up: .* of [23]\.\d Mi?B\.$/ }, SLOW_MS);
  await ctl(hub, 'put', 'a', 'meanwhile');
  await guest.member('phone', { role: 'follower', note: /^(?!Catching)/ }, SLOW_MS);
  await guest.row('a', 'meanwhile', SLOW_MS);
  const bytes = line.down.bytes - before;
  // The member downloads the values, and the page reads its rows from that member.
  assert.ok(bytes > 3_000_000 && bytes < 4_000_000, `${bytes} bytes`);
});

scene('the web UI writes and reads a large value through a slow line', async (stage) => {
  const { line, hub, phone } = await start(stage);
  const viewer = await phone.open('/');
  await viewer.leader();
  let sockets = 0;
  viewer.page.on('websocket', () => (sockets += 1));
  line.bytesPerSecond = 50_000;
  await viewer.put('large', 'value '.repeat(110_000));
  await viewer.rowOf('large').waitFor({ timeout: SLOW_MS });
  assert.deepEqual((await viewer.page.locator('#put-error').allTextContents()).join(''), '');
  assert.equal(sockets, 0, 'no socket was replaced');
  await viewer.close();

  line.bytesPerSecond = Infinity;
  const reader = await phone.open('/');
  line.bytesPerSecond = 50_000;
  await ctl(hub, 'put', 'small', '1');
  await reader.row('small', '1', SLOW_MS);
  await reader.rowOf('large').waitFor({ state: 'attached', timeout: SLOW_MS });
});
