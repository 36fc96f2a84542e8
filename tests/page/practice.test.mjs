// Lessons never run on the data of a server or another browser, and tasks never on the visitor's
// own: they get a cluster in the tab.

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
  await stranger.context.addInitScript(() => {
    const look = () => (self.sawLesson ||= Boolean(document.querySelector('.lessons .steps')));
    new MutationObserver(look).observe(document, { childList: true, subtree: true });
  });
  // A page takes the members' locks before it knows the owner, so each visit is a new race.
  for (let visit = 0; visit < 3; visit += 1) {
    const tab = await stranger.open('/?lesson=kubernetes');
    await tab.leader();
    await tab.page.getByRole('link', { name: 'Open the lessons in a new tab' }).waitFor();
    assert.equal(await tab.page.evaluate(() => self.sawLesson), false);
    await tab.close();
  }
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

scene("a step asks before it replaces one of the visitor's members", async (stage) => {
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
  const again = tab.page.locator('.again > button');
  await again.click();
  await tab.says('.again', /^Replace or promote members \(3\)/);
  assert.doesNotMatch(await members(), /, 3,/);
  // The terminal has taken the focus, which withdraws the question.
  await again.click();
  await again.click();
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

scene('a task is known by its file, and not by its name', async (stage) => {
  const browser = await stage.browser(await stage.hub());
  const task = await browser.open('/?lesson=./exam-save');
  await until('the redirection', () => task.page.url().includes('?cluster=~practice&hub=none'));
  await ready(task);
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

scene("a step asks before it overwrites the visitor's keys", async (stage) => {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open('/?lesson=purpose');
  await ready(tab);
  await hub.etcdctl.run('put', 'config/color', 'red');
  await tab.page.locator('[data-step=now][data-number="2"]').waitFor();
  await hub.etcdctl.run('del', 'config/color');
  const again = tab.page.locator('.again > button');
  await again.click();
  await tab.says('.again', /^Overwrite the lesson’s keys/);
  assert.equal(await hub.etcdctl.value('config/color'), undefined);
  await again.click();
  await until('the preparation', async () => (await hub.etcdctl.value('config/color')) === 'red');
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
