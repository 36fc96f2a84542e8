// The section Keys loses no change and no edit, also on detours and after a rollback.

import assert from 'node:assert/strict';
import { cp, rename, rm } from 'node:fs/promises';

import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { logIn } from './lib/login.mjs';
import { downloads, press, serverWithPage, wholeText } from './lib/page.mjs';

const CONFLICT = '[data-field=conflict]';
const ANSWER = '[data-field=put-answer]';

async function fill(etcdctl) {
  await etcdctl.run('put', 'a', 'one');
  await etcdctl.run('put', 'b', 'other');
}

scene('a copy loses neither an update nor an edit', async (stage) => {
  const { etcdctl, tab } = await serverWithPage(stage, fill);
  const { page } = tab;
  await downloads(tab);
  await page.evaluate(() => {
    navigator.clipboard.writeText = async (text) => (self.copied = text);
  });
  const ways = {
    button: () => press(tab, 'Copy'),
    download: () => press(tab, 'Download'),
    selection: () => page.dispatchEvent('#value', 'copy'),
  };
  await tab.edit('a');
  for (const [name, takeAlong] of Object.entries(ways)) {
    await takeAlong();
    await tab.edit('b');
    await etcdctl.run('put', 'a', `theirs, after the ${name}`);
    await tab.edit('a');
    await page.fill('#value', name);
    await press(tab, 'Put');
    await tab.says(CONFLICT, new RegExp(`copied it.*theirs, after the ${name}`));
    await press(tab, 'Overwrite theirs');
    await tab.says(ANSWER, /saved/);
  }
  // The answer has ended the question.
  await page.fill('#value', 'stored');
  await press(tab, 'Put');
  await tab.row('a', 'stored');
  await tab.says(ANSWER, /saved/);

  await page.fill('#value', 'edited');
  await press(tab, 'Copy');
  await tab.says(ANSWER, /with your edit/);
  assert.equal(await page.evaluate(() => self.copied), 'edited');
  await press(tab, 'Download');
  await tab.says(ANSWER, /without your edit/);

  const [, lease] = (await etcdctl.run('lease', 'grant', '600')).split(' ');
  await etcdctl.run('put', 'b', 'leased', `--lease=${lease}`);
  await page.fill('#key', 'b');
  await press(tab, 'Put');
  await tab.says(CONFLICT, /exists already.*It expires/);
});

scene('an old error hides no outcome, and Esc leads back to the tree', async (stage) => {
  const { tab } = await serverWithPage(stage, fill);
  const { page } = tab;
  await press(tab, 'Put');
  await tab.putSays(/at least one character/);
  await press(tab, 'Leases');
  await press(tab, 'Grant');
  await tab.says('[data-outcome=done]', /Granted/);

  await press(tab, 'Leases');
  await page.setViewportSize({ width: 390, height: 664 });
  await page.press('#rows', 'Home');
  await page.press('#rows', 'Enter');
  await page.locator('.keys h2:focus').waitFor({ state: 'attached' });
  await page.keyboard.press('Escape');
  await page.locator('#rows:focus').waitFor();
});

scene('a cluster that goes back to a copy of its directory is read anew', async (stage) => {
  stage.expects(...HUB_GONE);
  const { server, etcdctl, tab } = await serverWithPage(stage, fill);
  const copy = `${server.dir}-copy`;
  await tab.row('a', 'one');
  await server.kill();
  await cp(server.dir, copy, { recursive: true });
  await server.start();
  await etcdctl.run('put', 'a', 'later');
  await tab.row('a', 'later');
  await tab.edit('a');
  await tab.page.fill('#value', 'mine');

  await server.kill();
  await rm(server.dir, { recursive: true });
  await rename(copy, server.dir);
  await server.start();
  await tab.row('a', 'one');
  // This put gets the revision of the version that was opened.
  await etcdctl.run('put', 'a', 'theirs');
  await press(tab, 'Put');
  await tab.says(CONFLICT, /theirs.*mine/);
});

scene('the status bar keeps no value that its user may not read', async (stage) => {
  const { etcdctl, tab } = await serverWithPage(stage, async (it) => {
    for (const line of [
      'put team/a hush',
      'user add root:pw',
      'user grant-role root root',
      'user add ann:pw',
      'role add team',
      'role grant-permission team readwrite team/ --prefix',
      'user grant-role ann team',
      'auth enable',
    ]) {
      await it.run(...line.split(' '));
    }
  });
  await tab.page.setViewportSize({ width: 1366, height: 768 });
  await logIn(tab, 'ann', 'pw');
  await tab.edit('team/a');
  await until('the command with the value', async () => {
    await press(tab, 'Put');
    return /put team\/a hush/.test(await tab.page.textContent('.same'));
  });
  const [title, invite] = await Promise.all(
    ['.top h1', '.top > button'].map((it) => tab.page.locator(it).boundingBox()),
  );
  assert.ok(invite.y < title.y + title.height, 'the header is one line');
  await etcdctl.run('--user', 'root:pw', 'user', 'revoke-role', 'ann', 'team');
  await until('the value to go', async () => !/hush/.test(await wholeText(tab)));
});
