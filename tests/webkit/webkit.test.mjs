// The first steps of a visitor in WebKit. WebKitGTK provides no files, so members are in memory.

import assert from 'node:assert/strict';

import { scene } from '../browser/lib/scene.mjs';
import { STEPS, leads, says } from './look.mjs';
import { WebKit } from './webkit.mjs';

/** WebKit draws without a graphics card here, and needs long on a busy machine. */
const PATIENCE_MS = 150_000;

scene('a cluster in WebKit is in memory, says so, and survives its leader', async (stage) => {
  const hub = await stage.hub();
  const page = await WebKit.start(stage);
  await page.goto(hub.url);
  await leads(page, PATIENCE_MS);
  await says(page, 'body', /This browser cannot store files\./);
  await page.press('Put it');
  await says(page, STEPS, /^key1 is in the memory of a majority/);
  assert.equal(await hub.etcdctl.value('key1'), 'value1');
  await page.press('Crash the leader');
  await says(page, STEPS, /^New leader after \d+ ms\. key1 is still there: value1\.$/, PATIENCE_MS);

  // What was in memory is gone with the page, and the next one begins anew.
  await page.goto(hub.url);
  await leads(page, PATIENCE_MS);
  assert.equal(await hub.etcdctl.value('key1'), undefined);
}, { timeout: 8 * 60_000 });
