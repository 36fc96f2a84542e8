// What destroys is asked first, and an undo or a preview says what it is about.

import assert from 'node:assert/strict';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { filter } from '../lib/keys.mjs';
import { scene } from '../lib/scene.mjs';
import { button, press, serverWithPage } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';

scene(
  'a double click answers no question, and sections see what the terminal did',
  async (stage) => {
    const { etcdctl, tab } = await serverWithPage(stage, async (etcdctl) => {
      const [, lease] = (await etcdctl.run('lease', 'grant', '600')).split(' ');
      await etcdctl.run('put', 'a', 'old');
      await etcdctl.run('put', 'a', 'new', '--lease', lease);
    });
    await tab.page.getByRole('button', { name: 'Leases', exact: true }).click();
    await button(tab, 'Revoke').dblclick();
    await button(tab, 'Revoke it, and delete 1 key?').waitFor();
    await tab.section('Data');
    await button(tab, 'Compact').dblclick();
    await button(tab, 'Drop the history for good?').waitFor();
    assert.deepEqual(
      [await etcdctl.value('a'), await etcdctl.value('a', '--rev=2')],
      ['new', 'old'],
    );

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
    await tab.page.getByRole('textbox', { name: 'Command' }).evaluate((input) => {
      const text = 'etcdctl txn <<EOF\nvalue("a") = "x"\n\ndel a\nEOF';
      const paste = new Event('paste', { cancelable: true });
      input.dispatchEvent(Object.assign(paste, { clipboardData: { getData: () => text } }));
    });
    await tab.says('kvorum-terminal', /The next 4 lines were not run/);
    assert.equal(await run('get a'), 'a\nnew\n');
    await press(tab, 'Hide');
    await tab.page.locator('kvorum-terminal').waitFor({ state: 'hidden' });
    assert.equal(await tab.page.inputValue('#value'), '');
  },
  { chromium: 'the driver of Firefox sends a double click as two single ones' },
);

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
  await etcdctl.run('put', 'NOTE', 'meanwhile');
  await press(tab, 'Put these keys');
  await tab.says('[data-deed=import]', /overwritten: DIR, NOTE\..*Nothing was put/);
  await etcdctl.run('put', 'DIR', 'before');
  await press(tab, 'Put these keys');
  await tab.says('[data-deed=import] [role=alert]', /“DIR” has changed since the preview/);
  await press(tab, 'Put these keys');
  await tab.says('[data-deed=import]', /2 keys imported/);
  assert.equal(await etcdctl.value('DIR'), 'C:\\new\\reports');
  await choose('b.csv', 'key,value\n');
  await tab.says('[data-deed=import]', /CSV is not read/);
  await etcdctl.run('put', 'NOTE', 'later');
  await press(tab, 'Undo the import of a.env');
  await tab.says('[data-deed=import]', /1 key restored\. 1 key skipped .*: NOTE\./);
  assert.equal(await etcdctl.value('DIR'), 'before');
});

scene('a restore withdraws an undo and a preview, and empties the editor', async (stage) => {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open('/');
  await tab.leader();
  const [backup, file] = [join(stage.dir, 'a.db'), join(stage.dir, 'a.env')];
  await hub.etcdctl.run('snapshot', 'save', backup);
  await writeFile(file, 'A=1\n');
  await tab.section('Data');
  await tab.page.getByLabel('File to import').setInputFiles(file);
  await press(tab, 'Put these keys');
  await tab.says('[data-deed=import]', /Undo the import/);
  await tab.edit('A');
  await filter(tab, 'prefix', 'A');
  await press(tab, 'Delete 1 key…');
  const deleteAll = tab.page.locator('.doomed .danger');
  await deleteAll.waitFor();
  await tab.section('Data');
  await tab.page.getByLabel('File to restore').setInputFiles(backup);
  await press(tab, 'Restore it');
  await tab.page.getByRole('button', { name: /^Undo the import/ }).waitFor({ state: 'hidden' });
  assert.equal(await deleteAll.count(), 0);
});

// Runs in the page: the answer to the first put is lost with its connection.
function loseAnswer() {
  const { send } = WebSocket.prototype;
  WebSocket.prototype.send = function (data) {
    send.call(this, data);
    if (!new TextDecoder().decode(data).includes('imported')) return;
    WebSocket.prototype.send = send;
    this.close();
  };
}

scene('an undo takes back a put that the import has repeated', async (stage) => {
  const fill = (etcdctl) => etcdctl.run('put', 'A', 'before');
  const { etcdctl, tab } = await serverWithPage(stage, fill, '/#/data');
  const file = join(stage.dir, 'a.env');
  await writeFile(file, 'A=imported\n');
  await tab.page.getByLabel('overwriting existing keys').check();
  await tab.page.getByLabel('File to import').setInputFiles(file);
  await tab.page.evaluate(loseAnswer);
  await press(tab, 'Put these keys');
  await tab.says('[data-deed=import]', /1 key imported/);
  assert.match(await etcdctl.run('get', 'A', '-w', 'json'), /"version":2/);
  await press(tab, 'Undo the import of a.env');
  await tab.says('[data-deed=import]', /1 key restored/);
  assert.equal(await etcdctl.value('A'), 'before');
});
