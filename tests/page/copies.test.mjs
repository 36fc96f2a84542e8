// An export and its import keep the remaining time of keys, and leave no lock held for ever.

import assert from 'node:assert/strict';
import { readFile, readdir, rename } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

import { hubWithLongTimeouts } from '../lib/election.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const OLD_FILE = new URL('../../web/admin/src/import/export-0.6.jsonl', import.meta.url);
const OUTCOME = '[data-deed=import] [role=status]';

scene('each export of the web UI is imported with the time that its keys had', async (stage) => {
  const hub = await hubWithLongTimeouts(stage);
  const { etcdctl } = hub;
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await tab.leader();
  await browser.saves(stage.dir);
  const deed = (name) => tab.page.locator(`[data-deed=${name}]`);
  const choose = (file) => tab.page.setInputFiles('[data-deed=import] input[type=file]', file);
  const putKeys = () => deed('import').getByRole('button', { name: 'Put these keys' }).click();
  /** Each key with the thousands of seconds that it has left. */
  const times = async () => {
    const json = await etcdctl.run('get', '', '--prefix', '-w', 'json');
    const { kvs = [] } = JSON.parse(json.replace(/(?<="lease":)\d+/g, '"$&"'));
    const left = async (id) =>
      /remaining\((\d+)s/.exec(await etcdctl.run('lease', 'timetolive', BigInt(id).toString(16)));
    const time = async ({ key, lease }) => [
      atob(key),
      lease && Math.ceil((await left(lease))[1] / 1000),
    ];
    return Promise.all(kvs.map(time));
  };
  const exported = async (name) => {
    await deed('export').getByRole('button', { name: 'Export' }).click();
    const saved = await until('the export', async () => {
      const found = (await readdir(stage.dir)).find((one) => /^kvorum-.*\.(jsonl|yaml)$/.test(one));
      // Firefox reserves the name with an empty file.
      return found && (await readFile(join(stage.dir, found))).length > 0 && found;
    });
    await rename(join(stage.dir, saved), join(stage.dir, name));
    return join(stage.dir, name);
  };

  await etcdctl.run('put', 'color', 'red');
  const lease = (await etcdctl.run('lease', 'grant', '5000')).split(' ')[1];
  await etcdctl.run('put', 'login', 'ann', '--lease', lease);
  await etcdctl.run('snapshot', 'save', join(stage.dir, 'old.db'));
  await tab.section('Data');
  const files = [await exported('cluster.jsonl')];
  await tab.page.getByLabel('File to look inside').setInputFiles(join(stage.dir, 'old.db'));
  await tab.row('login', 'ann');
  await tab.section('Data');
  await tab.says('[data-deed=export] p', /the backup old\.db/);
  await deed('export')
    .getByLabel(/^Readable/)
    .check();
  files.push(await exported('backup.yaml'));
  await etcdctl.run('lease', 'revoke', lease);

  await deed('import')
    .getByLabel(/overwriting existing keys/)
    .check();
  for (const file of files) {
    await choose(file);
    await putKeys();
    await tab.says(OUTCOME, /^2 keys imported\.$/);
    assert.deepEqual(await times(), [
      ['color', undefined],
      ['login', 5],
    ]);
    await etcdctl.run('del', 'login');
  }

  await etcdctl.run('del', 'color');
  await choose(fileURLToPath(OLD_FILE));
  await tab.says('[data-field=doubtful]', /^1 key left out .*: nightly\//);
  await putKeys();
  await tab.says(OUTCOME, /^2 keys imported\. .* no imported key expires\. 1 key left out/);
  await choose(fileURLToPath(OLD_FILE));
  await deed('import').getByLabel('Put these keys too').check();
  await tab.says('[data-field=doubtful]', /^1 key made permanent/);
  await putKeys();
  await tab.says(OUTCOME, /^3 keys imported/);
});
