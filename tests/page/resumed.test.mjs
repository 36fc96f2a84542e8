// A wipe or a restore whose page returns from the back-forward cache must not take what another page
// has stored meanwhile. Chromium caches no page that holds a lock, so these tests imitate WebKit.

import { join } from 'node:path';

import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const IMITATED = { long: true, chromium: 'imitates the back-forward cache of WebKit' };

const press = (tab, name) => tab.page.getByRole('button', { name, exact: true }).click();

/**
 * Makes a page enter the cache after its next call of `method` for the entry `name`. Its locks are
 * released, and the call returns only at `comeBack()`.
 */
function cacheAfter([type, method, name]) {
  const send = (event) => dispatchEvent(new PageTransitionEvent(event, { persisted: true }));
  const { prototype } = globalThis[type];
  const original = prototype[method];
  prototype[method] = async function entersCache(...given) {
    const isChosen = given.includes(name);
    const result = await original.apply(this, given);
    if (!isChosen) return result;
    prototype[method] = original;
    send('pagehide');
    for (const release of globalThis.releases) release();
    await new Promise((resume) => {
      globalThis.comeBack = () => (send('pageshow'), resume());
    });
    return result;
  };
}

/** Lets `cacheAfter` release the locks that the page takes from now on. */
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
  await until('the error', () => first.page.getByText(/the page was left/).count());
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
    const step = ['FileSystemDirectoryHandle', 'getDirectoryHandle', 'kvorum'];
    await tab.page.evaluate(cacheAfter, step);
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
    const step = ['FileSystemDirectoryHandle', 'getDirectoryHandle', 'old'];
    await tab.page.evaluate(cacheAfter, step);
    await press(tab, 'Restore it');
    await storeAndReturn(browser, hub, tab);
  },
  IMITATED,
);
