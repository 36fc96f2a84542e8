// Backups of a cluster that runs only in the browser: a continuous archive in a local folder, and
// a prompt to download a backup.

import { readdir } from 'node:fs/promises';

import { archived } from '../lib/archive.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const MEMBERS = ['1', '2', '3'];

const press = (tab, name) => tab.page.getByRole('button', { name, exact: true }).click();

/** Stubs the folder picker, which Playwright cannot operate, to return a folder in OPFS. */
const stubFolderPicker = ({ page }) =>
  page.evaluate(() => {
    window.showDirectoryPicker = async () =>
      (await navigator.storage.getDirectory()).getDirectoryHandle('picked', { create: true });
  });

scene(
  'a page archives into a folder, and restores an earlier revision from it',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open('/');
    await tab.leader();
    await stubFolderPicker(tab);
    await tab.section('Data');
    await press(tab, 'Choose a folder');
    await tab.says('[data-field=archived]', /Every change older than/);

    // Archiving must continue after a reload and after a leader change.
    await tab.page.reload();
    await tab.press(await tab.leader(), 'Stop');
    await tab.leader({ running: 2 });
    await tab.put('a', 'kept');
    await tab.row('a', 'kept');
    await hub.etcdctl.run('del', 'a');
    await archived(hub);

    await stubFolderPicker(tab);
    await tab.section('Data');
    await tab.page.getByLabel('Moment').fill('2');
    await press(tab, 'Rewind');
    await press(tab, 'Restore it');
    await tab.row('a', 'kept');
    await archived(hub);
    await press(tab, 'Stop archiving');
    await until(
      'archiving to stop',
      async () => !/archived/.test(await hub.etcdctl.run('endpoint', 'status')),
    );
  },
  { chromium: 'only Chromium lets a page pick a folder' },
);

scene(
  'no empty cluster forms beside the folder of a wiped one',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open('/');
    await tab.leader();
    await stubFolderPicker(tab);
    await tab.section('Data');
    await press(tab, 'Choose a folder');
    await archived(hub);
    await press(tab, 'Wipe');
    await press(tab, 'Wipe it');
    for (const name of MEMBERS) await tab.member(name, { role: 'stopped' });
    await tab.section('Data');
    await tab.says('[data-deed=archive]', /an empty folder of your choice/);

    await press(tab, 'Choose a folder');
    await tab.says('[data-deed=archive]', /picked/);
    for (const name of MEMBERS) await tab.press(name, 'Run here');
    await until('the reason', async () => {
      const { err } = await hub.etcdctl.try(['--command-timeout=2s', 'get', 'k']);
      if (!/holds the data of cluster/.test(err)) throw new Error(err);
      return true;
    });
    await tab.section('Data');
    await press(tab, 'Stop archiving');
    await tab.leader();
  },
  { chromium: 'only Chromium lets a page pick a folder' },
);

scene('a page offers a backup when there are changes', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await browser.saves(stage.dir);
  await tab.leader();
  await tab.section('Data');
  await tab.page.getByLabel('Offer a new one every hour').check();
  await tab.page.reload();
  await tab.leader();
  await tab.put('a', '1');
  await press(tab, 'Save a backup');
  await until('the file', async () =>
    (await readdir(stage.dir)).some((name) => name.endsWith('.db')),
  );
  await tab.says('[data-notice=backup]', /^$/);
});
