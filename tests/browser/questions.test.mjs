// What destroys is asked first, and an undo or a preview says what it is about.

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { scene } from '../lib/scene.mjs';
import { button, press, serverWithPage } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';

scene('a double click answers no question, and sections see what the terminal did', async (stage) => {
  const { etcdctl, tab } = await serverWithPage(stage, async (etcdctl) => {
    const [, lease] = (await etcdctl.run('lease', 'grant', '600')).split(' ');
    await etcdctl.run('put', 'a', 'old');
    await etcdctl.run('put', 'a', 'new', '--lease', lease);
  });
  await tab.page.getByRole('tab', { name: 'Leases' }).click();
  await button(tab, 'Revoke').dblclick();
  await button(tab, 'Revoke it, and delete 1 key?').waitFor();
  await tab.section('Data');
  await button(tab, 'Compact').dblclick();
  await button(tab, 'Drop the history for good?').waitFor();
  assert.deepEqual([await etcdctl.value('a'), await etcdctl.value('a', '--rev=2')], ['new', 'old']);

  const run = await openTerminal(tab);
  await tab.section('Access');
  await tab.says('[data-field=logins]', /Logins are off/);
  await run("$ ./etcdctl user add 'ann :pw'");
  await tab.says('[data-user] strong', /^ann␣$/);
  await tab.section('Space');
  await tab.says('[data-field=usage]', /never compacted/);
  await run('export REVISION=3', 'kvorum ctl compact $REVISION');
  await tab.says('[data-field=usage]', /since the compaction at 3/);
  assert.match(await run('snapshot save /opt/'), /is a directory/);
  await press(tab, 'Hide');
  await tab.page.locator('kvorum-terminal').waitFor({ state: 'hidden' });
});

scene('an import names what it overwrites, and its undo names the import', async (stage) => {
  const fill = (etcdctl) => etcdctl.run('put', 'DIR', 'before');
  const { etcdctl, tab } = await serverWithPage(stage, fill, '/#/data');
  const choose = async (name, text) => {
    await writeFile(join(stage.dir, name), text);
    await tab.page.getByLabel('File to import').setInputFiles(join(stage.dir, name));
  };
  await tab.page.getByLabel('overwriting existing keys').check();
  await choose('a.env', 'DIR="C:\\new\\reports"\nNOTE="a\\nb "\n');
  await tab.says('[data-field=preview] pre', /^DIR = C:\\new\\reports\nNOTE = a⏎b␣\n$/);
  await tab.says('[data-field=overwritten]', /^1 key of the cluster at .* overwritten: DIR\.$/);
  await press(tab, 'Put these keys');
  await tab.says('[data-deed=import]', /2 keys imported/);
  assert.equal(await etcdctl.value('DIR'), 'C:\\new\\reports');
  await choose('b.csv', 'key,value\n');
  await tab.says('[data-deed=import]', /CSV is not read/);
  await press(tab, 'Undo the import of a.env');
  await tab.says('[data-deed=import]', /2 keys restored/);
  assert.equal(await etcdctl.value('DIR'), 'before');
});
