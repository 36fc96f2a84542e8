// Lessons and tasks never run on anybody's data: they get the practice cluster.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { scene } from '../lib/scene.mjs';
import { ready } from './lib/learner.mjs';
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
  const [server] = await stage.servers(['default'], { shortTimeouts: true });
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
  await guest.page.getByRole('link', { name: 'Open the lessons in a new tab' }).waitFor();
  assert.equal(await guest.page.locator('.lessons .steps').count(), 0);
});

/** Opens a hub's cluster in a browser, with a key in each namespace that a task may empty. */
async function ownedCluster(stage) {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const owner = await browser.open('/');
  await owner.leader();
  for (const space of ['finance', 'shop', 'staging']) {
    await hub.etcdctl.run('put', `/registry/configmaps/${space}/mine`, 'precious');
  }
  const contents = () => hub.etcdctl.run('get', '/', '--prefix');
  return { hub, browser, owner, contents, before: await contents() };
}

scene('no link changes the cluster of another browser', async (stage) => {
  const { hub, contents, before } = await ownedCluster(stage);
  const stranger = await stage.browser(hub);
  const lesson = await stranger.open('/?lesson=kubernetes');
  await lesson.says('[data-part=manager]', /leads/);
  await lesson.close();
  await ready(await stranger.open('/?lesson=exam-deleted&seed=7'));
  assert.deepEqual(await contents(), before);
});

scene('a task runs on the practice cluster, in one tab, until it is closed', async (stage) => {
  const { hub, browser, contents, before } = await ownedCluster(stage);
  const task = await browser.open('/?lesson=exam-majority&seed=7');
  await ready(task);
  assert.match(task.page.url(), /\?cluster=~practice&hub=none&lesson=exam-majority&seed=7/);
  await hub.etcdctl.run('put', 'still', 'writable');
  assert.deepEqual(await contents(), before);
  await task.page.getByRole('button', { name: 'Close the lessons' }).click();
  await task.leader();

  const second = await browser.open('/?lesson=exam-save');
  await second.says('.lessons .waiting', /its members run in another tab/);
  assert.doesNotMatch(await second.page.locator('.lessons .waiting').textContent(), /wipe/);
});

scene("a task leaves the visitor's cluster named practice alone", async (stage) => {
  const browser = await stage.browser(await stage.hub());
  const keys = ['finance', 'shop', 'staging'].map((space) => `/registry/configmaps/${space}/mine`);
  const own = await browser.open('/?cluster=practice');
  await own.leader();
  await (
    await openTerminal(own)
  )(...keys.map((key) => `put ${key} precious`));
  await own.close();
  // Version 0.2.0 has stored its practice cluster under this address.
  const released = '/?cluster=practice&hub=none';
  const task = await browser.open(`${released}&lesson=exam-deleted&seed=7`);
  await ready(task);
  await task.close();
  const again = await browser.open(released);
  await again.leader();
  const stored = await (await openTerminal(again))('get /registry --prefix --keys-only');
  assert.deepEqual(stored.match(/\S+/g), keys);
});

scene('a new start of a step replaces a removed member', async (stage) => {
  const tab = await (await stage.browser(await stage.hub())).open('/?lesson=purpose');
  await ready(tab);
  const run = await openTerminal(tab);
  const members = () => run('member list');
  const [id] = (await members()).match(/^\w+(?=, \w+, 3,)/m);
  // Like etcd, members refuse this until they have been connected for some seconds.
  await until(
    'the removal',
    async () => !(await run(`member remove ${id}`, 'member list')).includes(', 3,'),
  );
  await tab.page.locator('[data-node="3"]').waitFor({ state: 'detached' });
  await tab.page.locator('.again > button').click();
  await until('the new member', async () => /started, 3,/.test(await members()));
  await ready(tab);
});

scene('a link that only seems to name the practice cluster is redirected', async (stage) => {
  const browser = await stage.browser(await stage.hub());
  const task = await browser.open(
    '/?cluster=~practice&hub=none&%63luster=default&lesson=exam-save',
  );
  await ready(task);
  assert.doesNotMatch(task.page.url(), /default/);
});

scene('a fragment that names the practice cluster starts no task', async (stage) => {
  const { owner, contents, before } = await ownedCluster(stage);
  await owner.page.evaluate(() => {
    history.pushState(null, '', '?lesson=exam-deleted&seed=7');
    location.hash = 'cluster=~practice&hub=none';
  });
  await owner.page.getByRole('link', { name: 'Open the lessons in a new tab' }).waitFor();
  assert.equal(await owner.page.locator('.kubernetes > *').count(), 0, 'the model does not run');
  assert.deepEqual(await contents(), before);
});

scene('no link ends the members, and all lessons share one other tab', async (stage) => {
  const { browser, owner, contents, before } = await ownedCluster(stage);
  const follow = (name) => owner.page.getByRole('link', { name }).click();
  await owner.page.getByRole('button', { name: 'Show the logs and lessons' }).click();
  const practice = await browser.opens(() => follow('Rescue from a backup'));
  await practice.says('[data-part=manager]', /leads/);
  await owner.show();
  await follow('Break a cluster');
  await practice.says('#lesson-title', /Kill the leader/);
  await owner.section('Learn');
  await owner.says('.lesson-list a', /What a crash loses/);
  const leaving = owner.page.locator('a[href]:not([target], [href^="#"])');
  assert.deepEqual(await leaving.allTextContents(), []);
  assert.deepEqual(await contents(), before);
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
    const [code, link] = await Promise.all(
      ['.qr', '.invite .link'].map((part) => page.locator(part).boundingBox()),
    );
    assert.ok(
      code.height > 380 && code.y + code.height <= link.y,
      'the code is large and uncovered',
    );
  },
  { chromium: 'a switch of Chromium resolves the name' },
);
