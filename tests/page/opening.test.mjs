// Who has been here before may write before its members run again.

import assert from 'node:assert/strict';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { scene } from '../lib/scene.mjs';

const OPENINGS = 3;

// Runs in the page before anything else: writes a key as soon as there is a form for it, and looks
// for its row.
function writeAtOnce() {
  const key = `opened-${Date.now()}`;
  const fill = (field, text) => {
    field.value = text;
    field.dispatchEvent(new Event('input', { bubbles: true }));
  };
  let pressed = false;
  const look = () => {
    const [field, value] = [document.querySelector('#key'), document.querySelector('#value')];
    if (!pressed && field && value) {
      pressed = true;
      fill(field, key);
      fill(value, 'at once');
      [...document.querySelectorAll('button')].find((it) => it.textContent.trim() === 'Put').click();
    }
    const row = [...document.querySelectorAll('[data-key]')].find((it) => it.dataset.key === key);
    if (row) globalThis.written = performance.now();
    else requestAnimationFrame(look);
  };
  requestAnimationFrame(look);
}

for (const host of ['a host of files', 'a hub']) {
  scene(`a page of ${host} opens again, and who writes at once is heard`, async (stage) => {
    const server = host === 'a hub'
      ? await stage.hub()
      : stage.ends(await FileServer.start(need('KVORUM_SITE')));
    const browser = await stage.browser(server);
    const tab = await browser.open();
    await tab.leader();
    await tab.page.addInitScript(writeAtOnce);
    const paints = [];
    for (let at = 0; at < OPENINGS; at += 1) {
      await tab.page.reload();
      await tab.page.waitForFunction(() => globalThis.written);
      paints.push(await tab.page.evaluate(() =>
        performance.getEntriesByName('first-contentful-paint')[0].startTime));
    }
    console.log(`# first paint after ${paints} ms`);
    assert.equal(await tab.page.locator('[data-key^=opened-]').count(), OPENINGS);
  });
}
