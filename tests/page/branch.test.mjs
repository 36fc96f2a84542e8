// Tests branches. A branch is a copy of a server's keys in a tab. The user edits the copy, and
// applies the edits to the server as one transaction.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { startEtcd } from '../lib/etcd.mjs';
import { archived } from '../lib/archive.mjs';
import { Etcdctl } from '../lib/etcdctl.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const PANEL = '#branch';

const press = (tab, name) => tab.page.getByRole('button', { name, exact: true }).click();

async function start(stage, ...flags) {
  const [server] = await stage.servers(['a'], { start: [], shortTimeouts: true });
  await Object.assign(server, { flags }).start();
  const browser = await stage.browser(server);
  return { server, browser, etcdctl: server.etcdctl };
}

async function run(etcdctl, ...lines) {
  for (const line of lines) await etcdctl.run(...line.split(' '));
}

/** Edits a key in the page, and waits until the branch lists the change. */
async function change(tab, key, value) {
  await tab.edit(key);
  await tab.put(key, value);
  await tab.says('[data-change] .new', new RegExp(value));
}

async function createBranch(tab, folder, asOf = '') {
  await tab.section('Data');
  await tab.page.getByLabel('Prefix to copy').fill(folder);
  await tab.page.getByLabel('As of').fill(asOf);
  await press(tab, 'Try it here');
}

scene(
  'a branch applies its edits to the server, reports conflicts, and can be saved',
  async (stage) => {
    const { browser, etcdctl } = await start(stage);
    await run(etcdctl, 'put app/a 1', 'put app/b 1', 'put app/c 1', 'put other 1');
    const tab = await browser.open('/');
    await createBranch(tab, 'app/');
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
    await tab.says('[data-change=conflict] .old', /^theirs/);
    await press(tab, 'Take the cluster’s app/b');
    await tab.says(PANEL, /Changes of 2 keys/);
    await press(tab, 'Send back');
    await tab.says(PANEL, /No changes.*2 keys sent back, as revision 7/s);
    assert.equal(await etcdctl.run('get', '--prefix', 'app/'), 'app/a\nmine\napp/b\ntheirs\n');

    await change(tab, 'app/a', 'later');
    await press(tab, 'Keep');
    await tab.says(PANEL, /kept in this browser/);
    await tab.page.getByRole('link', { name: 'Back to the cluster' }).click();
    await tab.section('Data');
    await tab.page.getByRole('link', { name: 'app/ at revision 5' }).click();
    await tab.says(PANEL, /Changes of 1 key:.*mine.*later/s);
    await run(etcdctl, 'del app/a');
    await press(tab, 'Send back');
    await tab.says('[data-change=conflict]', /also deleted in the cluster/);
    await press(tab, 'Keep mine app/a');
    await press(tab, 'Send back');
    await tab.says(PANEL, /1 key sent back/);
    assert.equal(await etcdctl.value('app/a'), 'later');
    const savedBranchUrl = tab.page.url();
    await press(tab, 'Discard');
    await tab.says('[data-deed=branch]', /Try it here$/);
    await tab.page.goto(savedBranchUrl);
    await tab.says(PANEL, /no longer has this branch/);
  },
);

scene(
  'a branch of a replica applies its edits to etcd, with the permissions of its user',
  async (stage) => {
    const etcd = await startEtcd(stage);
    const upstream = new Etcdctl(etcd.url);
    await run(
      upstream,
      'put team/a 1',
      'put secret 1',
      'user add root:secret',
      'user add ann:secret',
      'role add team',
      'role grant-permission team --prefix readwrite team/',
      'user grant-role ann team',
      'auth enable',
    );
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
    await createBranch(tab, 'team/');
    await tab.says(PANEL, /A copy of team\//);
    await change(tab, 'team/a', 'tried');
    await press(tab, 'Send back');
    await tab.says(PANEL, /1 key sent back/);
    assert.equal(await upstream.value('team/a', '--user=root:secret'), 'tried');
  },
);

scene(
  'a branch can start at a past revision or time, and its leases do not expire',
  async (stage) => {
    const { server, browser, etcdctl } = await start(
      stage,
      '--archive',
      join(stage.dir, 'archive'),
      '--archive-interval=200ms',
    );
    await archived(server);
    await run(etcdctl, 'put a old');
    await archived(server);
    const time = new Date().toISOString();
    await run(etcdctl, 'put a newer', 'del a', 'compact 3');
    await archived(server);
    const tab = await browser.open('/');
    await tab.says('[data-field=archived]', /Every change older than \d+ seconds is archived/);
    for (const [at, value] of [
      [time, 'old'],
      ['2', 'old'],
      ['3', 'newer'],
    ]) {
      await tab.page.goto(`${server.url}/?branch&folder=a&at=${at}`);
      await tab.row('a', value);
    }

    const grant = async (ttl) => (await etcdctl.run('lease', 'grant', ttl)).split(' ')[1];
    const lease = await grant('3');
    const keepAlive = stage.ends(etcdctl.start('lease', 'keep-alive', lease));
    await run(etcdctl, `put leased x --lease=${lease}`);
    await tab.page.goto(`${server.url}/?branch`);
    await tab.row('leased', 'x');
    await keepAlive.end();
    // Use a second lease with twice the TTL as a timer. The key must then still be in the branch.
    await run(etcdctl, `put timer x --lease=${await grant('6')}`);
    await until('the timer lease to expire', async () => !(await etcdctl.value('timer')));
    await tab.row('leased', 'x', 0);
  },
);

scene(
  'a branch of 100,000 keys opens, and applies an edit to the server',
  async (stage) => {
    const { server, browser, etcdctl } = await start(stage, '--max-txn-ops=2000');
    const put = (n) => ({
      request_put: { key: btoa(`k${100_000 + n}`), value: btoa('v'.repeat(100)) },
    });
    await etcdctl.run('get', 'ready');
    for (let first = 0; first < 100_000; first += 2000) {
      const body = JSON.stringify({
        success: Array.from({ length: 2000 }, (_, n) => put(first + n)),
      });
      assert.ok((await fetch(`${server.url}/v3/kv/txn`, { method: 'POST', body })).ok);
    }
    const started = performance.now();
    const tab = await browser.open('/?branch');
    await tab.says('[data-field=count]', /100,000 keys/, 120_000);
    console.log(`# the branch was open after ${Math.round(performance.now() - started)} ms`);
    await change(tab, 'k100001', 'changed');
    await press(tab, 'Send back');
    await tab.says(PANEL, /1 key sent back/);
    assert.equal(await etcdctl.value('k100001'), 'changed');
  },
  { long: true },
);

scene(
  "the cluster's side of a conflict is taken with its lease, and stays there",
  async (stage) => {
    const { browser, etcdctl } = await start(stage);
    await run(etcdctl, 'put app/a 1', 'put app/b 1');
    const tab = await browser.open('/');
    await createBranch(tab, 'app/');
    await tab.count('2 keys');
    for (const key of ['app/a', 'app/b']) await change(tab, key, 'mine');
    const [, lease] = (await etcdctl.run('lease', 'grant', '600')).split(' ');
    await run(etcdctl, `put app/b theirs --lease ${lease}`);
    await press(tab, 'Send back');
    await press(tab, 'Take the cluster’s app/b');
    await tab.says(PANEL, /Changes of 1 key/);
    await run(etcdctl, 'put other 1');
    await press(tab, 'Send back');
    await tab.says(PANEL, /1 key sent back/);
    assert.equal(await etcdctl.value('app/b'), 'theirs');
    await change(tab, 'app/b', 'later');
    await tab.says(PANEL, /Changes of 1 key/);
    await press(tab, 'Send back');
    await tab.says(PANEL, /No changes.*1 key sent back/s);
    assert.match(await etcdctl.run('lease', 'timetolive', lease, '--keys'), /app\/b/);
  },
);
