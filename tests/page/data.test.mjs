// A cluster's data as a whole: out to a file, in from one, away, and a name that goes back.

import assert from 'node:assert/strict';
import { readFile, readdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { filter } from '../lib/keys.mjs';
import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';

const MEMBERS = ['1', '2', '3'];

scene('a cluster is exported at one revision and imported as a new one', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const page = await browser.open('/');
  await page.leader();
  // More than one page of keys, and values that are no text.
  const count = 2345;
  await putMany(hub, count);
  await hub.etcdctl.run('put', 'k', 'old');
  await hub.etcdctl.run('put', 'k', '\u{1}\u{fffd}ü');

  await browser.saves(stage.dir);
  await page.section('Data');
  await deed(page, 'export').getByRole('button', { name: 'Export' }).click();
  await page.says('[data-deed=export] [role=status]', new RegExp(`${count + 1} keys at revision`));
  const file = await until('the file to be saved', async () => {
    const name = (await readdir(stage.dir)).find((name) => /^kvorum-default-\d+\.jsonl$/.test(name));
    // Firefox reserves the name with an empty file.
    return name && (await readFile(join(stage.dir, name))).length > 0 && join(stage.dir, name);
  });
  const lines = (await readFile(file, 'utf8')).trimEnd().split('\n').map((line) => JSON.parse(line));
  assert.equal(lines.length, count + 3);
  assert.equal(lines[0].cluster, 'default');
  const bytes = (text) => Buffer.from(text, 'base64').toString();
  const pairs = new Map(lines.slice(1, -1).map(({ key, value }) => [bytes(key), bytes(value)]));
  assert.equal(pairs.get('k'), '\u{1}\u{fffd}ü');
  assert.equal(pairs.get('many/00042'), 'value 42');

  // The same for people to read.
  await deed(page, 'export').getByLabel(/^Readable/).check();
  await page.says('[data-deed=export] p', /as YAML\./);
  await deed(page, 'export').getByRole('button', { name: 'Export' }).click();
  await until('a file to read', async () => {
    const name = (await readdir(stage.dir)).find((name) => name.endsWith('.yaml'));
    return name && /^"many\/00042": "value 42"$/m.test(await readFile(join(stage.dir, name), 'utf8'));
  });

  // What is older than the newest revision goes, and nothing else.
  await deed(page, 'compact').getByRole('button', { name: 'Compact' }).click();
  await deed(page, 'compact').getByRole('button', { name: 'Drop the history for good?' }).click();
  await page.says('[data-deed=compact] [role=status]', /^Compacted at revision \d+: /);
  const { err } = await hub.etcdctl.answer(['get', 'k', '--rev=2']);
  assert.match(err, /required revision has been compacted/);
  assert.equal(await hub.etcdctl.value('k'), '\u{1}\u{fffd}ü');

  // A cluster that lives is not overwritten: the page asks for the name of a new one.
  const row = deed(page, 'import');
  await row.getByLabel('Name of the new cluster').fill('a/b');
  await row.getByRole('button', { name: 'Open it' }).click();
  await page.says('#import-name-error', /letters, digits/);
  await row.getByLabel('Name of the new cluster').fill('copy');
  const copy = await browser.opens(() => row.getByRole('button', { name: 'Open it' }).click());
  await copy.page.waitForURL(/\?cluster=copy$/);
  await copy.leader();

  // A file that is damaged puts nothing.
  const damaged = join(stage.dir, 'damaged.jsonl');
  const text = await readFile(file, 'utf8');
  await writeFile(damaged, text.replace('"version":"1"', '"version":"9"'));
  await choose(copy, damaged);
  await copy.says('[data-deed=import] [role=alert]', /is damaged/);
  await writeFile(damaged, text.slice(0, -100));
  await choose(copy, damaged);
  await copy.says('[data-deed=import] [role=alert]', /cut off|damaged/);
  assert.equal(await copy.page.textContent('[data-field=cluster-revision]'), '1');

  await choose(copy, file);
  await copy.says('[data-deed=import] [role=status]', new RegExp(`${count + 1} keys imported`));
  await copy.section('Keys');
  await filter(copy, 'prefix', 'many/00042');
  await copy.row('many/00042', 'value 42');
  assert.equal(await hub.etcdctl.value('many/00042'), 'value 42', 'the first one lives on');

  // It is not new any more.
  await choose(copy, file);
  await copy.says('[data-deed=import] [role=alert]', /not new: it is at revision/);
  await copy.put('many/00042', 'changed');
  await copy.section('Data');
  await deed(copy, 'import').getByLabel(/overwriting existing keys/).check();
  await choose(copy, file);
  await copy.says('[data-field=overwritten]', new RegExp(`^${count + 1} keys of .* overwritten`));
  await deed(copy, 'import').getByRole('button', { name: 'Put these keys' }).click();
  await copy.says('[data-deed=import] [role=status]', new RegExp(`${count + 1} keys imported`));
  await copy.row('many/00042', 'value 42');

  // What was there before comes back.
  await deed(copy, 'import').getByRole('button', { name: 'Undo' }).click();
  await copy.row('many/00042', 'changed');
});

scene('a wiped cluster is gone, and nothing starts by itself', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const page = await browser.open('/');
  await page.leader();
  await hub.etcdctl.run('put', 'k', 'v');
  await page.row('k', 'v');
  await page.section('Data');
  await deed(page, 'wipe').getByRole('button', { name: 'Wipe' }).click();
  const dialog = page.page.getByRole('dialog');
  await page.says('dialog [data-field=consequences]', /has 1 key\..*cannot be recovered/);
  await dialog.getByRole('button', { name: 'Cancel' }).click();
  await page.leader();
  await deed(page, 'wipe').getByRole('button', { name: 'Wipe' }).click();
  await dialog.getByRole('button', { name: 'Wipe it' }).click();
  for (const name of MEMBERS) await page.member(name, { role: 'stopped', place: /runs nowhere/ });
  const left = () => page.page.evaluate(async () => {
    const top = await (await navigator.storage.getDirectory()).getDirectoryHandle('kvorum');
    const names = [];
    for await (const name of top.keys()) names.push(name);
    return names;
  });
  await until('the files to be gone', async () => (await left()).length === 0);
  await sleep(2500);
  for (const name of MEMBERS) await page.member(name, { role: 'stopped', place: /runs nowhere/ });
  for (const name of MEMBERS) await page.press(name, 'Run here');
  await page.leader();
  assert.equal(await hub.etcdctl.value('k'), undefined);
});

scene('a name that another browser took goes back', async (stage) => {
  const hub = await stage.hub();
  const first = await stage.browser(hub);
  const owner = await first.open('/');
  await owner.leader();
  await hub.etcdctl.run('put', 'k', 'of the first');
  const id = await owner.page.textContent('[data-field=cluster-id]');
  await first.kill();

  const second = await stage.browser(hub);
  const guest = await second.open('/');
  await guest.noticeSays(/data of this cluster is not in this browser/);
  await guest.page.locator('.notices').getByRole('button', { name: 'Start a new cluster here' }).click();
  await guest.page.getByRole('dialog').getByRole('button', { name: 'Start a new cluster' }).click();
  await guest.leader();

  // While the new one runs, the name is not given back.
  await first.start();
  const back = await first.open('/');
  await back.leader();
  await second.kill();
  await back.noticeSays(/Another cluster now has this name/);
  await back.page.locator('.notices').getByRole('button', { name: 'Reclaim the name' }).click();
  await back.page.getByRole('dialog').getByRole('button', { name: 'Reclaim the name' }).click();
  await back.leader();
  await back.row('k', 'of the first');
  assert.equal(await back.page.textContent('[data-field=cluster-id]'), id);
  assert.equal(await hub.etcdctl.value('k'), 'of the first');
});

function deed(tab, name) {
  return tab.page.locator(`[data-deed=${name}]`);
}

async function choose(tab, file) {
  await tab.section('Data');
  await tab.page.setInputFiles('[data-deed=import] input[type=file]', file);
}

/** Puts `many/00000` and so on, a hundred in each transaction. */
async function putMany(hub, count) {
  for (let from = 0; from < count; from += 100) {
    const puts = [];
    for (let n = from; n < Math.min(count, from + 100); n += 1) {
      puts.push(`put many/${String(n).padStart(5, '0')} "value ${n}"`);
    }
    // No guards, these operations, no others.
    await hub.etcdctl.feed(`\n${puts.join('\n')}\n\n\n`, 'txn');
  }
}

scene('a backup is restored with its revisions, and what is none changes nothing', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const page = await browser.open('/');
  await page.leader();
  for (const value of ['old', 'new']) await hub.etcdctl.run('put', 'kept', value);
  const file = join(stage.dir, 'backup.db');
  await hub.etcdctl.run('snapshot', 'save', file);
  await hub.etcdctl.run('del', 'kept');
  await page.section('Data');
  const chooser = page.page.getByLabel('File to restore');
  const alert = '[data-deed=restore] [role=alert]';

  const damaged = join(stage.dir, 'damaged.db');
  const bytes = await readFile(file);
  bytes[9000] ^= 1;
  await writeFile(damaged, bytes);
  await chooser.setInputFiles(damaged);
  await page.says(alert, /damaged/);
  await writeFile(damaged, 'a letter');
  await chooser.setInputFiles(damaged);
  await page.says(alert, /not a backup of etcd/);

  // Who thinks better of it, and begins anew, gets an empty cluster.
  await chooser.setInputFiles(file);
  await page.page.getByRole('button', { name: 'Cancel' }).click();
  await page.section('Data');
  await deed(page, 'wipe').getByRole('button', { name: 'Wipe' }).click();
  await page.page.getByRole('button', { name: 'Wipe it' }).click();
  for (const name of MEMBERS) await page.member(name, { role: 'stopped', place: /runs nowhere/ });
  for (const name of MEMBERS) await page.press(name, 'Run here');
  await page.leader();
  assert.equal(await hub.etcdctl.value('kept', '--rev=1'), undefined);

  await chooser.setInputFiles(file);
  await page.page.getByRole('button', { name: 'Restore it' }).click();
  await page.says('[data-deed=restore] [role=status]', /^The restore has finished/);
  await page.row('kept', 'new');
  await page.leader();
  assert.equal(await hub.etcdctl.value('kept', '--rev=2'), 'old');
  await hub.etcdctl.run('put', 'goes', 'on');
  await page.row('goes', 'on');
  await page.member('1', { revision: '4' });
});
