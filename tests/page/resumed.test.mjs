// A wipe or a restore whose page returns from the back-forward cache must not take what another page
// has stored meanwhile. Chromium caches no page that holds a lock, so these tests imitate WebKit.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const IMITATED = { long: true, chromium: 'imitates the back-forward cache of WebKit' };

const press = (tab, name) => tab.page.getByRole('button', { name, exact: true }).click();

/**
 * Makes a page enter the cache when it has next opened a directory, and with `afterMove` not before it
 * has moved a file. Its locks are released, and it goes on only at `comeBack()`.
 */
function cacheSoon({ afterMove }) {
  const send = (event) => dispatchEvent(new PageTransitionEvent(event, { persisted: true }));
  const [files, directories] = [
    FileSystemFileHandle.prototype,
    FileSystemDirectoryHandle.prototype,
  ];
  const [{ move }, { getDirectoryHandle }] = [files, directories];
  let isDue = !afterMove;
  files.move = function notesMove(...to) {
    isDue = true;
    return move.apply(this, to);
  };
  directories.getDirectoryHandle = async function entersCache(...given) {
    const directory = await getDirectoryHandle.apply(this, given);
    if (!isDue) return directory;
    directories.getDirectoryHandle = getDirectoryHandle;
    send('pagehide');
    for (const release of globalThis.releases) release();
    await new Promise((resume) => {
      globalThis.comeBack = () => (send('pageshow'), resume());
    });
    return directory;
  };
}

/** The members whose directories belong to a cluster. */
async function formedMembers() {
  let home = await navigator.storage.getDirectory();
  for (const name of ['kvorum', 'default']) home = await home.getDirectoryHandle(name);
  const members = [];
  for await (const member of home.values()) {
    const names = await Array.fromAsync(member.keys());
    if (names.some((name) => name.startsWith('cluster-'))) members.push(member.name);
  }
  return members.sort();
}

/** Lets `cacheSoon` release the locks that the page takes from now on. */
function noteLocks() {
  const request = navigator.locks.request.bind(navigator.locks);
  globalThis.releases = [];
  const released = () => new Promise((release) => void globalThis.releases.push(release));
  navigator.locks.request = (name, options, work) =>
    request(name, options, (lock) => Promise.race([work(lock), released()]));
}

/** Stores a key in a second tab while the first is cached, and returns to the first. */
async function storeAndReturn(browser, hub, first) {
  await until('the cache', () => first.page.evaluate(() => 'comeBack' in globalThis));
  const next = await browser.open('/');
  await next.leader();
  await until('a put', async () => (await hub.etcdctl.try(['put', 'state', 'next'])).code === 0);
  await next.page.close();
  await first.page.evaluate(() => globalThis.comeBack());
  await first.says('dialog [role=alert]', /./);
  assert.deepEqual(await first.page.evaluate(formedMembers), ['1', '2', '3']);
  await first.says('dialog [role=alert]', /the page was left/i);
  await first.page.reload();
  await first.row('state', 'next');
}

scene(
  'a wipe that is cached spares the data of the next page',
  async (stage) => {
    const hub = await stage.hub();
    const browser = await stage.browser(hub);
    const tab = await browser.open('/');
    await tab.leader();
    await tab.section('Data');
    await tab.page.evaluate(noteLocks);
    await press(tab, 'Wipe');
    await tab.page.evaluate(cacheSoon, { afterMove: false });
    await press(tab, 'Wipe it');
    await storeAndReturn(browser, hub, tab);
  },
  IMITATED,
);

scene(
  'a restore that is cached while it moves files spares the data of the next page',
  async (stage) => {
    const hub = await stage.hub();
    const browser = await stage.browser(hub);
    const tab = await browser.open('/');
    await tab.leader();
    const file = join(stage.dir, 'backup.db');
    await hub.etcdctl.run('put', 'state', 'saved');
    await hub.etcdctl.run('snapshot', 'save', file);
    await tab.page.evaluate(noteLocks);
    await tab.page.getByLabel('File to restore').setInputFiles(file);
    await tab.says('[data-field=prepared]', /^It has 1 key/);
    await tab.page.evaluate(cacheSoon, { afterMove: true });
    await press(tab, 'Restore it');
    await storeAndReturn(browser, hub, tab);
  },
  IMITATED,
);
