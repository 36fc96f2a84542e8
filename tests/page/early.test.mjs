// Members in tabs upgrade data directories that an early version of Kvorum wrote.

import assert from 'node:assert/strict';
import { readFileSync, readdirSync } from 'node:fs';
import { join } from 'node:path';

import { EARLY, earlyKeys, keysAt, unpack } from '../lib/early.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

scene('tabs upgrade the data of an early version and keep all keys', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  // Write the files from `/build.json`, which shares the page's storage but starts no members.
  stage.expects(/404/);
  const { page } = await browser.open('/build.json');
  for (const name of EARLY.kept) {
    const dir = join(stage.dir, name);
    unpack(name, dir);
    for (const file of readdirSync(dir)) {
      const base64 = readFileSync(join(dir, file)).toString('base64');
      await page.evaluate(write, { path: ['kvorum', 'default', name], file, base64 });
    }
  }
  const address = (name) => `/?member=${name}&members=${EARLY.members}`;
  const tabs = [];
  for (const name of EARLY.kept) tabs.push(await browser.open(address(name)));
  const keys = await until('the cluster to serve', () => keysAt(hub.url));
  assert.deepEqual(keys, earlyKeys());
  await hub.etcdctl.run('put', 'new', 'v');
  for (const tab of tabs) await tab.page.reload();
  await until('the new key', async () => (await hub.etcdctl.value('new')) === 'v');
});

/** Writes a file into the origin's private file system. */
async function write({ path, file, base64 }) {
  let dir = await navigator.storage.getDirectory();
  for (const name of path) dir = await dir.getDirectoryHandle(name, { create: true });
  const writable = await (await dir.getFileHandle(file, { create: true })).createWritable();
  await writable.write(Uint8Array.from(atob(base64), (char) => char.charCodeAt(0)));
  await writable.close();
}
