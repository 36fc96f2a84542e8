// The first steps of a visitor in WebKit. WebKitGTK gives pages no file storage, so the members keep
// their data in memory.

import assert from 'node:assert/strict';

import { scene } from '../../lib/scene.mjs';
import { WebKit } from './webkit.mjs';

const STEPS = '.live';
const LEADER = '[data-member][data-role=leader]';

scene(
  'a cluster in WebKit is in memory, says so, and survives a crash of its leader',
  async (stage) => {
    const hub = await stage.hub();
    const page = await WebKit.start(stage);
    await page.goto(hub.url);
    await page.waitForText(LEADER, /leader/);
    await page.waitForText('body', /This browser cannot store files\./);
    await page.press('Put it');
    await page.waitForText(STEPS, /^A majority has stored[^]*Stored in memory/);
    assert.equal(await hub.etcdctl.value('key1'), 'value1');
    await page.press('Crash the leader');
    await page.waitForText('.controls mark', /^Replay 1\//);
    await page.press('Skip');
    await page.waitForText(STEPS, /leads without member/);
    await page.press('Get it');
    await page.waitForText(STEPS, /“value1”/);

    // A reload loses the data in memory, so the page starts a new, empty cluster.
    await page.goto(hub.url);
    await page.waitForText(LEADER, /leader/);
    assert.equal(await hub.etcdctl.value('key1'), undefined);
  },
  { timeout: 8 * 60_000 },
);
