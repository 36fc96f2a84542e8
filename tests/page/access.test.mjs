// Passwords, root, and what the sections show after permissions have changed.

import assert from 'node:assert/strict';

import { hubWithLongTimeouts } from '../lib/election.mjs';
import { scene } from '../lib/scene.mjs';
import { button, press, serverWithPage } from './lib/page.mjs';
import { logIn } from './lib/login.mjs';
import { openTerminal } from './lib/terminal.mjs';

const ALERT = '.access [role=alert]';

async function requireLogins(etcdctl) {
  await etcdctl.run('user', 'add', 'root:old');
  await etcdctl.run('auth', 'enable');
}

scene('a password changes only by its own form, and root explains why it stays', async (stage) => {
  const { etcdctl, tab } = await serverWithPage(stage, requireLogins, '/#/access');
  const fill = (label, text) => tab.page.getByLabel(label, { exact: true }).fill(text);
  const users = (password) => etcdctl.run('user', 'list', `--user=root:${password}`);
  await logIn(tab, 'root', 'old');
  await fill('Name of the user', 'root');
  for (const label of ['Its password', 'Its password again']) await fill(label, 'new');
  await press(tab, 'Add the user');
  await tab.says(ALERT, /exists already/);
  await press(tab, 'Delete the user root');
  await tab.says(ALERT, /needs the user root.*Turn logins off first/);

  await press(tab, 'Change password of root');
  await fill('New password', 'new');
  await fill('New password again', 'nwe');
  await press(tab, 'Change the password');
  await tab.says(ALERT, /passwords differ/);
  assert.equal(await users('old'), 'root\n');
  for (const label of ['New password', 'New password again']) await fill(label, 'new');
  await press(tab, 'Change the password');
  await tab.says('[data-field=user]', /^$/);
  assert.equal(await users('new'), 'root\n');

  await logIn(tab, 'root', 'new');
  await tab.section('Health');
  await button(tab, 'Defragment a').waitFor();
  await tab.says('[data-field=majority]', /^The only voter answers/);
  assert.equal(await button(tab, 'Remove a').count(), 0);
});

for (const [section, selector] of [
  ['Cluster', '.newest li'],
  ['Space', '.space .lists tbody'],
  ['Health', '[data-health]'],
]) {
  scene(`${section} drops what it shows when logins are turned on`, async (stage) => {
    const hub = await hubWithLongTimeouts(stage);
    const tab = await (await stage.browser(hub)).open('/');
    await tab.leader();
    await hub.etcdctl.run('put', 'secret', 'value');
    await tab.section(section);
    await tab.says(selector, /secret|leader/);
    await requireLogins(hub.etcdctl);
    await tab.says(selector, /^$/);
  });
}

scene('a command from the page is never the input of another one', async (stage) => {
  const { etcdctl, tab } = await serverWithPage(stage, () => {}, '/#/data');
  await openTerminal(tab);
  const [terminal, input] = ['', ' input'].map((it) => tab.page.locator(`kvorum-terminal${it}`));
  const type = async (line) => {
    await input.fill(line);
    await input.press('Enter');
  };
  await type('user add ann');
  await tab.says('kvorum-terminal .prompt', /Password of ann/);
  await tab.page.locator('[data-deed=backup]').getByRole('button', { name: 'Save' }).click();
  await tab.says('kvorum-terminal .log', /This runs after the command/);
  await type('pw');
  await tab.says('kvorum-terminal .prompt', /again/);
  await type('pw');
  await tab.says('kvorum-terminal .log', /User ann created[^]*Snapshot saved/);

  // These are the forms in which the page offers commands with several lines.
  const send = (line) => terminal.evaluate((it, text) => it.setAttribute('run', text), line);
  await send(String.raw`put -- -k $'a\n\'b\''`);
  await send(`txn <<'END'\n\nput -- "-t" "c\\nd"\n\n\nEND`);
  await tab.says('kvorum-terminal .log', /SUCCESS/);
  const value = (key) => etcdctl.run('get', '--print-value-only', '--', key);
  assert.deepEqual([await value('-k'), await value('-t')], ["a\n'b'\n", 'c\nd\n']);
});
