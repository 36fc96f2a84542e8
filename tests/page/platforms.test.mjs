// The page in Safari, and on Android, which lacks SharedWorker. Chromium imitates both.

import assert from 'node:assert/strict';
import { readdir } from 'node:fs/promises';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const SAFARI = 'Mozilla/5.0 (Macintosh) AppleWebKit/605.1.15 Version/26.1 Safari/605.1.15';
const BACKUP_NOTICE = '[data-notice=backup]';

scene(
  'in Safari the page warns that data expires, and offers a backup',
  async (stage) => {
    const browser = await stage.browser(await stage.hub(), [`--user-agent=${SAFARI}`]);
    const tab = await browser.open('/');
    await browser.saves(stage.dir);
    await tab.leader();
    await tab.says('[data-field=room]', /seven days/);
    await tab.says(BACKUP_NOTICE, /^$/);
    await tab.put('a', '1');
    await tab.says(BACKUP_NOTICE, /seven days/);
    await tab.page.getByRole('button', { name: 'Save a backup' }).click();
    await until('the file', async () =>
      (await readdir(stage.dir)).some((name) => name.endsWith('.db')),
    );
    await tab.says(BACKUP_NOTICE, /^$/);

    await tab.section('Data');
    const checkbox = tab.page.getByLabel('Offer a new one every hour');
    assert(await checkbox.isChecked());
    await checkbox.uncheck();
    await tab.page.reload();
    await tab.says('[data-field=room]', /seven days/);
    assert(!(await checkbox.isChecked()), 'the box must stay unchecked after a reload');
  },
  { chromium: 'sets the user agent with a switch of Chromium' },
);

scene(
  'without SharedWorker and without a hub, a cluster runs in one tab',
  async (stage) => {
    const server = stage.ends(await FileServer.start(need('KVORUM_SITE')));
    const browser = await stage.browser(server, ['--disable-shared-workers']);
    const tab = await browser.open('/');
    assert.equal(await tab.page.evaluate(() => typeof SharedWorker), 'undefined');
    await tab.press(await tab.leader(), 'Stop');
    await tab.leader({ running: 2 });
    await tab.put('a', '1');
    await tab.row('a', '1');
    await tab.page.reload();
    await tab.leader();
    await tab.row('a', '1');
  },
  { chromium: 'removes SharedWorker with a switch of Chromium' },
);
