// Lessons never run on the data of a server: they get a cluster in the tab.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { scene } from '../lib/scene.mjs';
import { openTerminal } from './lib/terminal.mjs';
import { until } from '../lib/until.mjs';

/** Does the lesson on compaction with its own buttons. */
async function learnCompaction(tab) {
  const press = (name) => tab.page.locator('.lessons').getByRole('button', { name }).click();
  await tab.leader();
  await press('Run put diary monday');
  await tab.row('diary', 'monday');
  await press('Run put diary tuesday');
  await press('It keeps its newest value');
  await press(/^Run compaction/);
  await press(/^Run get diary/);
  await tab.says('.lessons .over', /Lesson complete/);
}

scene('lessons leave the data of a server alone', async (stage) => {
  const [server] = await stage.servers(['default']);
  for (const value of ['a', 'b', 'c']) await until('a put', () => ctl(server, 'put', 'key', value));
  const browser = await stage.browser(server);
  await learnCompaction(await browser.open('/?lesson=compaction'));
  assert.equal(await ctl(server, 'get', 'key', '--rev=2'), 'key\na\n');
  assert.equal(await ctl(server, 'get', 'diary'), '');

  const tab = await browser.open('/');
  await tab.row('key', 'c');
  await tab.section('Learn');
  const offer = tab.page.getByRole('link', { name: 'Open the lessons in a new tab' });
  const practice = await browser.opens(() => offer.click());
  await practice.says('.lesson-list', /Compaction/);
  await practice.row('diary', 'tuesday');
  const run = await openTerminal(practice);
  assert.match(await run(`del key --endpoints=${server.url}`), /not an address of this page's/);
  const workers = () => navigator.serviceWorker.getRegistrations().then((all) => all.length);
  assert.equal(await practice.page.evaluate(workers), 0, 'the page of the server is not cached');

  // A guest runs a member of the server's cluster.
  const { hash } = new URL((await ctl(server, 'member', 'invite')).trim());
  const guest = await browser.open(`/?lesson=compaction${hash}`);
  await guest.says('.lessons', /they get a cluster of their own/);
  assert.equal(await guest.page.locator('.lessons .steps').count(), 0);
});

scene(
  'lessons get a cluster at an address that is not secure',
  async (stage) => {
    const [server] = await stage.servers(['default'], { start: [] });
    server.flags = ['--host-whitelist', 'etcd.test,127.0.0.1'];
    await server.start();
    // A header that only secure pages heed.
    stage.expects(/Cross-Origin-Opener-Policy/);
    const browser = await stage.browser(server, ['--host-resolver-rules=MAP etcd.test 127.0.0.1']);
    const url = server.url.replace('127.0.0.1', 'etcd.test');
    await learnCompaction(await browser.open(`${url}/?lesson=compaction`));

    // Other devices may reach such an address, so its invitations have a QR code.
    const { page } = await browser.open(url);
    await page.getByRole('button', { name: 'Invite', exact: true }).click();
    await page.getByRole('button', { name: 'Make a link' }).click();
    await page.getByRole('img', { name: 'The link as a QR code' }).waitFor();
  },
  { chromium: 'a switch of Chromium resolves the name' },
);
