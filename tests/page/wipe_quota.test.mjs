// The files of a wiped cluster do not count against the browser's quota.

import assert from 'node:assert/strict';

import { usageAfterRestart } from '../lib/restart.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

scene(
  'after a restart of the browser, the quota does not count a wiped cluster',
  async (stage) => {
    const browser = await stage.browser(await stage.hub());
    const tab = await browser.open('/');
    await tab.leader();
    await tab.section('Data');
    for (const name of ['Wipe', 'Wipe it'])
      await tab.page.getByRole('button', { name, exact: true }).click();
    const isGone = async () => {
      const clusters = await (await navigator.storage.getDirectory()).getDirectoryHandle('kvorum');
      return (await clusters.keys().next()).done;
    };
    await until('the files to go', () => tab.page.evaluate(isGone));
    const usage = await usageAfterRestart(browser, '/');
    assert.ok(usage < 1e8, `${usage} bytes`);
  },
  { long: true, chromium: 'only Chromium miscounts' },
);
