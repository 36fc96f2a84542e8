// Branches: a copy of a server's keys in a tab, whose changes go back as one transaction.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { startEtcd } from '../package/etcd.mjs';
import { archived } from './lib/archive.mjs';
import { Etcdctl } from './lib/etcdctl.mjs';
import { scene } from './lib/scene.mjs';
import { until } from './lib/until.mjs';

const PANEL = '#branch';

const press = (tab, name) => tab.page.getByRole('button', { name, exact: true }).click();

async function start(stage, ...flags) {
  const [server] = await stage.servers(['a'], { start: [] });
  await Object.assign(server, { flags }).start();
  const browser = await stage.browser(server);
  return { server, browser, etcdctl: server.etcdctl };
}

async function run(etcdctl, ...lines) {
  for (const line of lines) await etcdctl.run(...line.split(' '));
}

/** Changes a key of the list, and waits until the branch shows that. */
async function change(tab, key, value) {
  await tab.edit(key);
  await tab.put(key, value);
  await tab.says('[data-change] .new', new RegExp(value));
}

async function branch(tab, folder, at = '') {
  await tab.page.getByLabel('Folder').fill(folder);
  await tab.page.getByLabel('As of').fill(at);
  await press(tab, 'Try it here');
}

scene('a branch sends its changes back, names conflicts, and can be kept', async (stage) => {
  const { browser, etcdctl } = await start(stage);
  await run(etcdctl, 'put app/a 1', 'put app/b 1', 'put app/c 1', 'put other 1');
  const tab = await browser.open('/');
  await branch(tab, 'app/');
  await tab.says(PANEL, /A copy of app\/ at revision 5, in the memory of this tab/);
  await tab.count('3 keys');
  await change(tab, 'app/a', 'mine');
  await change(tab, 'app/b', 'clashes');
  await tab.delete('app/c');
  await tab.says(PANEL, /Changes of 3 keys/);

  await run(etcdctl, 'put app/b theirs');
  await press(tab, 'Send back');
  await tab.says(PANEL, /have changed in the cluster since the copy: app\/b\. /);
  assert.equal(await etcdctl.value('app/a'), '1');
  await press(tab, 'Revert app/b');
  await tab.says(PANEL, /Changes of 2 keys/);
  await press(tab, 'Send back');
  await tab.says(PANEL, /No changes.*2 keys sent back, as revision 7/s);
  assert.equal(await etcdctl.run('get', '--prefix', 'app/'), 'app/a\nmine\napp/b\ntheirs\n');

  await change(tab, 'app/a', 'later');
  await press(tab, 'Keep');
  await tab.says(PANEL, /kept in this browser/);
  await tab.page.getByRole('link', { name: 'Back to the cluster' }).click();
  await tab.page.getByRole('link', { name: 'app/ at revision 5' }).click();
  await tab.says(PANEL, /Changes of 1 key:.*mine.*later/s);
  await press(tab, 'Send back');
  await tab.says(PANEL, /1 key sent back/);
  assert.equal(await etcdctl.value('app/a'), 'later');
  const kept = tab.page.url();
  await press(tab, 'Discard');
  await tab.says('[data-deed=branch]', /Try it here$/);
  await tab.page.goto(kept);
  await tab.says(PANEL, /no longer has this branch/);
});

scene('a branch of a replica goes back to etcd, with the rights of its user', async (stage) => {
  const etcd = await startEtcd(stage);
  const there = new Etcdctl(etcd.url);
  await run(there, 'put team/a 1', 'put secret 1', 'user add root:secret', 'user add ann:secret', 'role add team',
    'role grant-permission team --prefix readwrite team/', 'user grant-role ann team', 'auth enable');
  const { browser } = await start(stage, '--follow', etcd.url, '--follow-user', 'root:secret');
  const logIn = async ({ page }) => {
    await page.getByLabel('User', { exact: true }).fill('ann');
    await page.getByLabel('Password').fill('secret');
    await page.getByRole('button', { name: 'Log in' }).click();
  };
  const tab = await browser.open('/?branch');
  await logIn(tab);
  await tab.says(PANEL, /You may not read all of this/);
  await press(tab, 'Discard');
  await tab.says('[data-field=follows]', /This server follows http.* and is 0 revisions behind/);
  await branch(tab, 'team/');
  await tab.says(PANEL, /A copy of team\//);
  await change(tab, 'team/a', 'tried');
  await press(tab, 'Send back');
  await tab.says(PANEL, /1 key sent back/);
  assert.equal(await there.value('team/a', '--user=root:secret'), 'tried');
});

scene('a branch opens a past moment, and its leases stand still', async (stage) => {
  const { server, browser, etcdctl } = await start(stage, '--archive', join(stage.dir, 'archive'), '--archive-interval=200ms');
  await archived(server);
  await run(etcdctl, 'put a old');
  await archived(server);
  const time = new Date().toISOString();
  await run(etcdctl, 'put a newer', 'del a', 'compact 3');
  await archived(server);
  const tab = await browser.open('/');
  await tab.says('[data-field=archived]', /Every change older than \d+ seconds is archived/);
  for (const [at, value] of [[time, 'old'], ['2', 'old'], ['3', 'newer']]) {
    await tab.page.goto(`${server.url}/?branch&folder=a&at=${at}`);
    await tab.row('a', value);
  }

  const grant = async (ttl) => (await etcdctl.run('lease', 'grant', ttl)).split(' ')[1];
  const lease = await grant('3');
  const renewing = stage.ends(etcdctl.start('lease', 'keep-alive', lease));
  await run(etcdctl, `put leased x --lease=${lease}`);
  await tab.page.goto(`${server.url}/?branch`);
  await tab.row('leased', 'x');
  await renewing.end();
  await run(etcdctl, `put timer x --lease=${await grant('6')}`);
  await until('twice the time of the lease', async () => !await etcdctl.value('timer'));
  await tab.row('leased', 'x', 0);
});

scene('a branch of 100,000 keys opens, and a change comes back', async (stage) => {
  const { server, browser, etcdctl } = await start(stage, '--max-txn-ops=2000');
  const put = (n) => ({ request_put: { key: btoa(`k${100_000 + n}`), value: btoa('v'.repeat(100)) } });
  await etcdctl.run('get', 'ready');
  for (let first = 0; first < 100_000; first += 2000) {
    const body = JSON.stringify({ success: Array.from({ length: 2000 }, (_, n) => put(first + n)) });
    assert.ok((await fetch(`${server.url}/v3/kv/txn`, { method: 'POST', body })).ok);
  }
  const begun = performance.now();
  const tab = await browser.open('/?branch');
  await tab.says('[data-field=count]', /100,000 keys/, 120_000);
  console.log(`# the branch was open after ${Math.round(performance.now() - begun)} ms`);
  await change(tab, 'k100001', 'changed');
  await press(tab, 'Send back');
  await tab.says(PANEL, /1 key sent back/);
  assert.equal(await etcdctl.value('k100001'), 'changed');
}, { long: true });
