// A shared directory during hot updates, navigations and logouts, and while its tabs are hidden.

import assert from 'node:assert/strict';
import { cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';

import { createServer } from 'vite';

import { pageOf, writeExamples } from '../lib/manual.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';
import { Site } from './tabs/browsers.mjs';

const LONG = { long: true };
const OPEN = 'globalThis.etcd = await kvorum.openStore({ dir: "data" });';
const COUNT = 'return (await etcd.get("key")).kvs.length;';
const WATCH = `globalThis.seen = [];
  const watch = etcd.watch('key');
  await watch.ready;
  (async () => { for await (const { type } of watch) seen.push(type); })();`;

const expiryIn = (tab) =>
  until('the expiry', async () => (await tab.run('return seen.join()')) === 'put,delete', 20_000);

scene(
  "the manual's application outlasts Vite's hot updates in two tabs",
  async (stage) => {
    const project = await Project.unpack(stage.dir);
    await writeExamples(project, 'browser.md');
    await project.write('index.html', /```html\n(.*?)```/s.exec(await pageOf('browser.md'))[1]);
    await project.write('favicon.ico', '');
    for (const name of ['react', 'react-dom', 'scheduler']) {
      const source = new URL(`../node_modules/${name}`, import.meta.url);
      await cp(source, join(project.dir, 'node_modules', name), { recursive: true });
    }
    const printed = await readFile(join(project.dir, 'notes.jsx'), 'utf8');
    const server = await createServer({
      root: project.dir,
      logLevel: 'error',
      server: { host: '127.0.0.1', port: 0 },
    });
    stage.ends({ end: () => server.close() });
    await server.listen();
    const url = `http://127.0.0.1:${server.httpServer.address().port}`;
    const browser = await stage.browser({ url });
    const tabs = [await browser.openInWindow('/'), await browser.openInWindow('/')];
    const notes = [];
    const add = async (label) => {
      const { page } = tabs[notes.length % 2];
      await page.bringToFront();
      await page.getByLabel(label).fill(label);
      await page.press('input', 'Enter');
      notes.push(label);
      for (const tab of tabs) {
        const shown = () => tab.page.locator(`[aria-label="${label}"] + ul li`).allTextContents();
        await until(label, async () => (await shown()).join() === notes.join());
      }
    };
    await add('New note');
    // The first edit reloads the pages. Each version also leaves a client open, as a module may do.
    const hot = `globalThis.versions = (globalThis.versions ?? 0) + 1;
      openStore({ dir: 'notes' });
      import.meta.hot.accept();
      import.meta.hot.dispose(() => root.unmount());`;
    for (const label of ['first', 'second', 'third']) {
      await project.write('notes.jsx', printed.replace('New note', label) + hot);
      await add(label);
    }
    for (const { page } of tabs) assert.equal(await page.evaluate('versions'), 3);
  },
  LONG,
);

scene(
  'a ttl ends in hidden tabs whose timers are throttled, also when the owner is killed',
  async (stage) => {
    // Chromium runs a chain of timers only once a minute in a tab that has been hidden for this long.
    const site = await Site.start(stage, [
      '--enable-features=IntensiveWakeUpThrottling:grace_period_seconds/1',
    ]);
    const tabs = [];
    for (let count = 0; count < 3; count += 1) tabs.push(await site.tabWith(OPEN + WATCH));
    await until('the handover', tabs[2].owns);
    await site.control.bringToFront();
    await tabs[0].run('(function beat() { self.beatAt = Date.now(); setTimeout(beat, 1000); })()');
    await tabs[0].run('await etcd.put("key", "", { ttl: 2 })');
    for (const tab of tabs) await expiryIn(tab);
    await until('the throttling', () => tabs[0].run('return Date.now() - beatAt > 3000'), 60_000);
    // One takeover could meet the minute's timers by chance.
    while (tabs.length > 1) {
      for (const tab of tabs) await tab.run('seen.length = 0');
      const owns = await Promise.all(tabs.map((tab) => tab.owns()));
      const [owner] = tabs.splice(owns.indexOf(true), 1);
      await owner.run('await etcd.put("key", "", { ttl: 2 })');
      await owner.kill();
      for (const tab of tabs) await expiryIn(tab);
    }
  },
  { long: true, chromium: "it needs Chromium's throttling" },
);

scene(
  'a ttl counts the time in which the device sleeps, or the tab is frozen',
  async (stage) => {
    const site = await Site.start(stage);
    await site.project.write(
      'sleeper.js',
      `import '/node_modules/kvorum/browser/thread.js';
      const { now } = Date;
      self.sleeps = new BroadcastChannel('sleep');
      self.sleeps.onmessage = ({ data }) => (Date.now = () => now() + data);`,
    );
    const tab = await site.tabWith(OPEN.replace('dir:', 'thread: "/sleeper.js", dir:') + WATCH);
    await tab.run('await etcd.put("key", "", { ttl: 600 })');
    await tab.run('new BroadcastChannel("sleep").postMessage(3_600_000)');
    await expiryIn(tab);
    await tab.run('await etcd.put("key", "", { ttl: 2 })');
    await tab.freeze();
    await sleep(2500);
    await tab.thaw();
    assert.equal(await tab.run(COUNT), 0);
  },
  LONG,
);

scene(
  'deleteDirectory also ends the clients of the directories inside',
  async (stage) => {
    const site = await Site.start(stage);
    const open = OPEN.replace('data', 'users/ann/notes');
    const tab = await site.tabWith(`${open} await etcd.put('key', '')`);
    await site.tabWith('await kvorum.deleteDirectory("users")');
    assert.match(await tab.run('return failure(etcd.put("key", ""))'), /^15 .*was deleted/);
    assert.equal(await tab.run(open + COUNT), 0);
  },
  LONG,
);

scene(
  'a tab rewrites what it lists, and takes over when the owner navigates away',
  async (stage) => {
    const site = await Site.start(stage);
    const [other, owner] = [await site.tabWith(OPEN), await site.tabWith(OPEN)];
    await until('the handover', owner.owns);
    await other.run(`for (let count = 0; count < 50; count += 1) await etcd.put('old/' + count, 'x'.repeat(100_000));
      for await (const { key, value } of etcd.list('old/', { pageSize: 20 })) await etcd.put(key, value);`);
    await owner.run('setTimeout(() => location.assign("/blank.html"))');
    await until('the takeover', other.owns);
    assert.equal(await other.run('return (await etcd.get("old/9")).kvs[0].version'), 2);
  },
  LONG,
);
