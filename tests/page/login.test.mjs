// A cluster that has users: the page asks who is there.

import { hubWithLongTimeouts } from '../lib/election.mjs';
import { filter } from '../lib/keys.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

scene('whoever logs in on the page sees and changes what he may', async (stage) => {
  const hub = await hubWithLongTimeouts(stage);
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  await tab.leader();
  const { etcdctl } = hub;
  await etcdctl.run('put', 'secret', 'of root');
  await etcdctl.run('user', 'add', 'root:pw');
  await etcdctl.run('user', 'grant-role', 'root', 'root');
  await etcdctl.run('role', 'add', 'team');
  await etcdctl.run('role', 'grant-permission', 'team', 'readwrite', 'team/', '--prefix');
  await etcdctl.run('user', 'add', 'ann:pw');
  await etcdctl.run('user', 'grant-role', 'ann', 'team');
  await etcdctl.run('auth', 'enable');

  await tab.put('team/a', 'by nobody');
  await tab.says('[data-notice=login]', /This cluster has users/);
  await logIn(tab, 'ann', 'wrong');
  await tab.says('[data-notice=login] .error', /invalid user ID or password/);
  // The login asks before it discards the refused edit.
  tab.page.once('dialog', (dialog) => dialog.accept());
  await logIn(tab, 'ann', 'pw');
  await tab.says('[data-field=user]', /ann/);
  await tab.section('Keys');
  await filter(tab, 'prefix', 'team/');
  await tab.put('team/a', 'by ann');
  await tab.row('team/a', 'by ann');
  await tab.put('secret', 'by ann');
  await tab.putSays(/permission denied/);

  // The whole cluster is root's.
  await tab.page.getByRole('button', { name: 'Log out' }).click();
  await tab.page.getByRole('button', { name: 'Log out, and lose your edit?' }).click();
  await until('to be asked again', async () => {
    await tab.put('secret', 'by root');
    return tab.page.locator('[data-notice=login]').isVisible();
  });
  await logIn(tab, 'root', 'pw');
  await tab.says('[data-field=user]', /root/);
  await filter(tab, 'prefix', '');
  await tab.row('secret', 'of root');
});

async function logIn(tab, user, password) {
  await tab.page.getByLabel('User', { exact: true }).fill(user);
  await tab.page.getByLabel('Password', { exact: true }).fill(password);
  await tab.page.getByRole('button', { name: 'Log in' }).click();
}
