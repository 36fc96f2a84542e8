// Guests in the tabs of a real browser.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { startSlowLine } from '../lib/slow_line.mjs';
import { until } from '../lib/until.mjs';
import { Site, ownsLock } from './tabs/browsers.mjs';

async function start(stage) {
  stage.expects(...HUB_GONE);
  const site = await Site.start(stage);
  const [server] = await stage.servers(['a'], { start: [], shortTimeouts: true });
  server.flags = ['--cors', '*'];
  await server.start();
  const line = await startSlowLine(stage, 1e7, new URL(server.url).port, 0);
  const link = (await ctl(server, 'member', 'invite')).trim().replace(server.url, line.url);
  const tab = async (open = `kvorum.open({ dir: 'd', join: '${link}', offline: true })`) => {
    const { page } = await site.browser.open('/');
    await page.waitForFunction('globalThis.kvorum');
    await page.evaluate(`(async () => {
      globalThis.etcd = await ${open};
      globalThis.states = [];
      etcd.live('k', { onStatus: ({ state }) => state === states.at(-1) || states.push(state) }).subscribe(() => {});
    })()`);
    return page;
  };
  return { server, site, line, tab };
}

const shows = (page, state) =>
  until(state, async () => (await page.evaluate('states.at(-1)')) === state);

/** Runs in a page, and keeps the package's long timeouts from passing. guest-day.test.mjs tests those. */
async function stopTimeouts() {
  const { useTimers } = await import('/node_modules/kvorum/client/time.js');
  useTimers({
    now: () => 0,
    setTimeout: (then, ms) => setTimeout(then, ms < 5000 ? ms : 2 ** 30),
    clearTimeout: (timer) => clearTimeout(timer),
  });
}

async function switchTo(page) {
  await page.bringToFront();
  await until('the handover', () => page.evaluate(ownsLock, 'd'));
}

scene('a switch of tabs is no outage, and takes a waiting put along', async (stage) => {
  const { server, line, tab } = await start(stage);
  const pages = [await tab(), await tab()];
  for (const page of pages) await page.evaluate(stopTimeouts);
  await switchTo(pages[1]);
  await pages[1].evaluate("etcd.get('k')");
  for (const page of pages) await shows(page, 'connected');
  for (const page of pages) await page.evaluate("void (states = ['connected'])");
  for (const page of [...pages, ...pages]) {
    await switchTo(page);
    await page.evaluate("etcd.put('k', '')");
  }
  for (const page of pages) assert.deepEqual(await page.evaluate('states'), ['connected']);

  line.cut(true);
  await shows(pages[1], 'connecting');
  await pages[1].evaluate("void (globalThis.put = etcd.put('k', 'late'))");
  await switchTo(pages[0]);
  // The line stays cut until the visible tab has served a read.
  await pages[0].evaluate("etcd.get('k', { serializable: true })");
  line.cut(false);
  assert.equal((await pages[1].evaluate('put')).revision, 6);
  assert.equal(await server.etcdctl.value('k'), 'late');
});

scene('a page ends its presence when it goes', async (stage) => {
  const { server, tab } = await start(stage);
  const people = () => server.etcdctl.run('get', '--prefix', '--keys-only', 'here/');
  for (const open of [`kvorum.connect('${server.url}')`, undefined]) {
    for (const go of [
      (page) => page.goto('about:blank'),
      (page) => page.close({ runBeforeUnload: true }),
    ]) {
      const page = await tab(open);
      await page.evaluate("etcd.present('here/ann', '', { ttl: 3600 }).then(() => {})");
      assert.match(await people(), /ann/);
      await go(page);
      await until(
        `the end of the presence by ${open} and ${go}`,
        async () => (await people()) === '',
      );
    }
  }
});

scene('other tabs end the presence of a tab that goes without a word', async (stage) => {
  const { server, site, tab } = await start(stage);
  const people = async () =>
    (await server.etcdctl.run('get', '--prefix', '--keys-only', 'here/')).match(/(?<=\/)\w+/g);
  const arrive = async (name) => {
    const page = await tab();
    // A crashed page gets no `pagehide`, nor does a busy one that Chromium closes.
    await page.evaluate("addEventListener('pagehide', (e) => e.stopImmediatePropagation(), true)");
    await page.evaluate(`etcd.present('here/${name}', '', { ttl: 3600 }).then(() => {})`);
    await until('the handover', () => page.evaluate(ownsLock, 'd'));
    return page;
  };
  const goes = async (page, name) => {
    await page.close();
    await until(`the end of ${name}`, async () => !(await people()).includes(name));
  };
  const pages = {};
  for (const name of ['frozen', 'hidden', 'stays', 'owner']) pages[name] = await arrive(name);
  const setState = (state) => site.send('Page.setWebLifecycleState', { state }, pages.frozen);
  await setState('frozen');
  await goes(pages.hidden, 'hidden');
  await goes(pages.owner, 'owner');
  assert.deepEqual(await people(), ['frozen', 'stays']);
  await setState('active');
});

scene("a tab's unsent write is not sent as the next user of another tab", async (stage) => {
  const { server, tab } = await start(stage);
  const linkOf = async (user) => `${(await ctl(server, 'member', 'invite')).trim()}&user=${user}`;
  const open = (link) =>
    `(globalThis.link = '${link}', kvorum.open({ dir: 'd', join: () => link, interactive: true }))`;
  const pages = [await tab(open(await linkOf('ann'))), await tab(open(''))];
  const next = await linkOf('bo');
  await switchTo(pages[1]);
  for (const page of pages) {
    await shows(page, 'connected');
    await page.evaluate('void (link = new Promise((resolve) => (globalThis.logIn = resolve)))');
  }
  const ID = await pages[0].evaluate('etcd.status().then(({ memberId }) => memberId)');
  await server.etcdctl.run('member', 'remove', BigInt(ID).toString(16));
  for (const page of pages) {
    await shows(page, 'removed');
    await page.evaluate(
      "void (globalThis.put = etcd.put('k', '').catch((e) => [e.kind, e.notApplied]))",
    );
  }
  for (const page of pages) await page.evaluate(`logIn('${next}')`);
  for (const page of pages) {
    assert.deepEqual(await page.evaluate('put'), ['UserChanged', true]);
    await page.evaluate("etcd.put('later', '')");
  }
});
