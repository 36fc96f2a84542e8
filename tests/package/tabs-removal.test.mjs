// Files are emptied before they are removed, so that Chromium counts the quota correctly.

import assert from 'node:assert/strict';

import { usageAfterRestart } from '../lib/restart.mjs';
import { scene } from '../lib/scene.mjs';
import { Site } from './tabs/browsers.mjs';

const LONG = { long: true };
const open = (thread = '/thread.js') =>
  `globalThis.etcd = await kvorum.openStore({ dir: 'data', thread: '${thread}' });`;
const FILL = `for (let n = 0; n < 60; n += 1) await etcd.put('k/' + n, 'x'.repeat(100_000));`;
const COUNT = `return (await etcd.get('k/', { prefix: true, keysOnly: true })).kvs.length;`;
const LOG_SIZES = `const data = await (await navigator.storage.getDirectory()).getDirectoryHandle('data');
  const files = await Array.fromAsync((await data.getDirectoryHandle('1')).values());
  const log = files.filter(({ name }) => name.startsWith('log-')).sort((a, b) => (a.name < b.name ? -1 : 1));
  return Promise.all(log.map(async (file) => (await file.getFile()).size));`;

/** Starts a site whose `/stuck.js` is a thread that empties files, and never removes them. */
async function start(stage) {
  const site = await Site.start(stage);
  await site.project.write(
    'stuck.js',
    `import '/node_modules/kvorum/browser/thread.js';
    FileSystemDirectoryHandle.prototype.removeEntry = () =>
      new Promise(() => new BroadcastChannel('stuck').postMessage(''));`,
  );
  return site;
}

for (const [what, code] of [
  ['old segments', 'await etcd.close();'],
  ['a deleted directory', "await kvorum.deleteDirectory('data');"],
  [
    'replaced data',
    `const backup = await new Response(await etcd.backup()).blob();
    await kvorum.restoreStore({ dir: 'data', backup, replace: true });`,
  ],
]) {
  scene(
    `after a restart of the browser, the quota does not count ${what}`,
    async (stage) => {
      const site = await start(stage);
      await site.tabWith(open() + FILL + code);
      const usage = await usageAfterRestart(site.browser, '/blank.html');
      assert.ok(usage < 1e8, `${usage} bytes`);
    },
    { long: true, chromium: 'only Chromium miscounts' },
  );
}

scene(
  'a store opens after a kill between the emptying and the removal of its files',
  async (stage) => {
    const site = await start(stage);
    await (await site.tabWith(open('/stuck.js') + FILL)).kill();
    const tab = await site.openTab();
    assert.deepEqual((await tab.run(LOG_SIZES)).slice(0, 2), [0, 0]);
    assert.equal(await tab.run(open() + COUNT), 60);
  },
  LONG,
);

scene(
  'the next open completes a deletion that has only emptied the files',
  async (stage) => {
    const site = await start(stage);
    const first = await site.tabWith(`${open('/stuck.js')} ${FILL} await etcd.close();
      kvorum.deleteDirectory('data');
      await new Promise((resolve) => (new BroadcastChannel('stuck').onmessage = resolve));`);
    await first.kill();
    const tab = await site.openTab();
    assert.ok((await tab.run(LOG_SIZES)).every((size) => size === 0));
    assert.equal(await tab.run(open() + COUNT), 0);
  },
  LONG,
);

scene(
  'a directory is deleted even if no Worker starts',
  async (stage) => {
    const site = await start(stage);
    const tab = await site.tabWith(`${open()} ${FILL} await etcd.close();
      globalThis.Worker = undefined;
      await kvorum.deleteDirectory('data');`);
    const root = '(await navigator.storage.getDirectory())';
    assert.deepEqual(await tab.run(`return Array.fromAsync(${root}.keys())`), []);
  },
  LONG,
);

scene(
  'a deletion that fails because an empty file is open leaves all data',
  async (stage) => {
    const site = await start(stage);
    await site.project.write(
      'holder.js',
      `const data = await (await navigator.storage.getDirectory()).getDirectoryHandle('data');
      self.held = await (await data.getFileHandle('1.lock')).createSyncAccessHandle();
      postMessage('');`,
    );
    const tab = await site.tabWith(`${open()} await etcd.put('k/0', ''); await etcd.close();
      globalThis.holder = new Worker('/holder.js', { type: 'module' });
      await new Promise((resolve) => (holder.onmessage = resolve));`);
    assert.match(await tab.run("return failure(kvorum.deleteDirectory('data'))"), /^14 /);
    assert.equal(await tab.run(`holder.terminate(); ${open()} ${COUNT}`), 1);
  },
  { long: true, chromium: 'other browsers may remove an open file' },
);
