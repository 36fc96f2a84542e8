// The page from a host of files alone: a cluster within one browser, without any server of ours.

import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { cp, mkdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

scene('a page without a server serves below a path, offline and in several tabs', async (stage) => {
  const host = join(stage.dir, 'host');
  await mkdir(host);
  await symlink(need('KVORUM_BUNDLED_SITE'), join(host, 'kvorum'));
  const server = stage.ends(await FileServer.start(host));
  const browser = await stage.browser(server);
  const first = await browser.open('/kvorum/');
  const leader = await first.leader();
  await first.put('config/a', 'before');
  await first.row('config/a', 'before');
  await first.says('[data-field=hub]', /^\s*connected/);
  await first.says('.first-minute', /whole cluster is in this browser/);
  await keepsSite(first);

  // The network is gone. Whatever is left out of the site's files would be missed now.
  stage.expects(...HUB_GONE, /Failed to fetch/);
  server.end();
  await first.press(leader, 'Stop');
  await first.leader({ running: 2 });
  await first.put('config/a', 'without a majority of one');
  await first.row('config/a', 'without a majority of one');
  await first.page.reload();
  await first.leader();
  await first.row('config/a', 'without a majority of one');

  // Another tab runs no member, and asks those of the first one.
  const second = await browser.open('/kvorum/');
  await second.row('config/a', 'without a majority of one');
  assert.match((await second.card('1')).place, /another tab/);
  await second.put('config/b', 'from the second tab');
  await first.row('config/b', 'from the second tab');

  // A new tab waits a moment for members that become free, and would take this one.
  await until('no tab to wait', () => second.page.evaluate(async () => {
    const { pending } = await navigator.locks.query();
    // The relay waits for the end of each page.
    return pending.every(({ name }) => name.startsWith('kvorum-port/'));
  }));
  // A member moves to a tab of its own, and speaks to its peers from there.
  const third = await browser.opens(() => first.press('2', 'open in its own tab'));
  await third.leader();
  await third.member('2', { place: /this tab/ });
  await third.put('config/c', 'from the third tab');
  await first.row('config/c', 'from the third tab');
});

scene('a browser loads the files of a page once, and anew when the site has changed', async (stage) => {
  const host = join(stage.dir, 'host');
  await cp(need('KVORUM_BUNDLED_SITE'), host, { recursive: true });
  const server = stage.ends(await FileServer.start(host));
  const browser = await stage.browser(server);
  const tab = await browser.open('/');
  await tab.leader();
  await keepsSite(tab);
  const files = server.asked.filter((path) => !['/', '/build.json'].includes(path) && !path.startsWith('/offline'));
  assert.deepEqual(files.filter((path, index) => files.indexOf(path) !== index), [], 'loaded twice');

  server.asked.length = 0;
  await tab.page.reload();
  await tab.leader();
  // A browser looks for a new service worker whenever it likes.
  const asked = server.asked.filter((path) => !path.startsWith('/offline'));
  assert.deepEqual([...new Set(asked)].sort(), ['/', '/build.json']);

  const style = `${await readFile(join(host, 'page.css'))}:root { --of: the-next-build; }`;
  await writeFile(join(host, 'page.css'), style);
  const edit = async (name, change) => {
    const text = await readFile(join(host, name), 'utf8');
    await writeFile(join(host, name), change(text));
  };
  const { build } = JSON.parse(await readFile(join(host, 'build.json'), 'utf8'));
  for (const name of ['index.html', 'assets/boot.js']) {
    await edit(name, (text) => text.replaceAll(build, `next-${build}`));
  }
  const hashes = await Promise.all(['page.css', 'assets/boot.js'].map(async (name) =>
    [name, createHash('sha256').update(await readFile(join(host, name))).digest('base64')]));
  await edit('build.json', (text) => {
    const file = JSON.parse(text);
    file.build = `next-${file.build}`;
    for (const [name, hash] of hashes) file.files[name] = `sha256-${hash}`;
    return JSON.stringify(file);
  });
  const next = () => tab.page.evaluate(() =>
    getComputedStyle(document.documentElement).getPropertyValue('--of').trim());
  // From the network, and then from what the browser keeps of it.
  await tab.page.reload();
  await tab.leader();
  assert.equal(await next(), 'the-next-build');
  await until('the next build to be kept', async () => {
    server.asked.length = 0;
    await tab.page.reload();
    await tab.leader();
    return !server.asked.includes('/page.css');
  });
  assert.equal(await next(), 'the-next-build');
});

/** Waits until the browser keeps the site's files. */
function keepsSite(tab) {
  return tab.page.evaluate(async () => {
    const { active } = await navigator.serviceWorker.ready;
    if (active.state === 'activated') return;
    await new Promise((resolve) => active.addEventListener('statechange', resolve));
  });
}
