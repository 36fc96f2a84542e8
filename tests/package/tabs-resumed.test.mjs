// A deletion or a restore whose page returns from the back-forward cache must not take what another
// page has stored meanwhile. Chromium caches no page that holds a lock, so these tests imitate WebKit.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { Site } from './tabs/browsers.mjs';

const LONG = { long: true, timeout: 600_000 };

const HELPERS = `
  globalThis.use = async (dir, key) => {
    const etcd = await kvorum.openStore({ dir });
    if (key) await etcd.put(key, '');
    const { kvs } = await etcd.get('', { prefix: true });
    globalThis.backup ??= await new Response(await etcd.backup()).blob();
    await etcd.close();
    return kvs.map(({ key }) => key);
  };
  const [request, releases] = [navigator.locks.request.bind(navigator.locks), []];
  navigator.locks.request = (name, options, work) => request(name, options, (lock) =>
    Promise.race([work(lock), new Promise((resolve) => releases.push(resolve))]));
  const send = (type) => dispatchEvent(new PageTransitionEvent(type, { persisted: true }));
  globalThis.leave = () => (send('pagehide'), releases.splice(0).forEach((release) => release()));
  globalThis.comeBack = () => (document.dispatchEvent(new Event('visibilitychange')), send('pageshow'));`;

/** Leaves the page when it asks for the root directory for the n-th time. Returns false if it does not. */
const leaveAt = (step, call) => `
  let count = 0;
  return new Promise((resolve) => {
    navigator.storage.getDirectory = async () => {
      const root = await StorageManager.prototype.getDirectory.call(navigator.storage);
      if ((count += 1) !== ${step}) return root;
      leave();
      resolve(true);
      return new Promise((go) => (globalThis.resume = () => go(root)));
    };
    globalThis.outcome = failure(${call}).finally(() => resolve(false));
  });`;

async function twoTabs(stage) {
  const site = await Site.start(stage);
  return [await site.tabWith(HELPERS), await site.tabWith(HELPERS), site];
}

for (const [what, call] of [
  ['a deletion', (dir) => `kvorum.deleteDirectory(${dir})`],
  ['a restore', (dir) => `kvorum.restoreStore({ dir: ${dir}, backup, replace: true })`],
]) {
  scene(
    `${what} that is cached at any step spares the data of the next page`,
    async (stage) => {
      const [first, next] = await twoTabs(stage);
      const losses = [];
      for (let step = 1; ; step += 1) {
        const dir = `'data-${step}'`;
        await first.run(`delete navigator.storage.getDirectory; await use(${dir}, 'old');`);
        if (!(await first.run(leaveAt(step, call(dir))))) break;
        const stored = await next.run(`return use(${dir}, 'new');`);
        await first.run('comeBack(); resume(); await outcome;');
        const found = await next.run(`return use(${dir}).catch(String);`);
        if (`${found}` !== `${stored}`) losses.push({ step, stored, found });
      }
      assert.deepEqual(losses, []);
    },
    LONG,
  );
}

scene(
  'a restore that is cached while it writes releases its files, and does not go on',
  async (stage) => {
    const [first, next, site] = await twoTabs(stage);
    await site.project.write(
      'slow.js',
      `import '/node_modules/kvorum/browser/thread.js';
      const { createSyncAccessHandle: open } = FileSystemFileHandle.prototype;
      FileSystemFileHandle.prototype.createSyncAccessHandle = async function () {
        const handle = await open.call(this);
        if (!this.name.startsWith('store-')) return handle;
        (self.channel = new BroadcastChannel('slow')).postMessage('');
        return new Promise((resolve) => (self.channel.onmessage = () => resolve(handle)));
      };`,
    );
    await first.run(`await use('data', 'old');
      globalThis.outcome = failure(kvorum.restoreStore({ dir: 'data', backup, replace: true, thread: '/slow.js' }));
      await new Promise((resolve) => ((globalThis.slow = new BroadcastChannel('slow')).onmessage = resolve));
      leave();`);
    await next.run(`await use('data', 'new');`);
    const outcome = await first.run(`comeBack(); slow.postMessage(''); return outcome;`);
    assert.deepEqual(await next.run(`return use('data');`), ['new', 'old']);
    assert.match(outcome, /^14 .*the page was left/);
  },
  LONG,
);

scene(
  'a deletion that begins in pagehide does not run when the page returns',
  async (stage) => {
    const [tab] = await twoTabs(stage);
    const keys = await tab.run(`await use('data', 'old');
      addEventListener('pagehide', () => (globalThis.outcome = failure(kvorum.deleteDirectory('data'))));
      leave();
      comeBack();
      await outcome;
      return use('data');`);
    assert.deepEqual(keys, ['old']);
  },
  LONG,
);

scene(
  'a deletion may begin as soon as a returning page is visible',
  async (stage) => {
    const tab = await (await Site.start(stage)).tabWith(HELPERS);
    const keys = await tab.run(`await use('data', 'old');
      leave();
      Object.defineProperty(document, 'hidden', { value: false });
      document.onvisibilitychange = () => (globalThis.outcome = kvorum.deleteDirectory('data'));
      comeBack();
      await outcome;
      return use('data');`);
    assert.deepEqual(keys, []);
  },
  LONG,
);

scene(
  "the deletion of a guest's copy does not go on when its page returns",
  async (stage) => {
    const tab = await (await Site.start(stage)).tabWith(HELPERS);
    const names = await tab.run(`const load = (path) => import('/node_modules/kvorum/' + path);
      const { GuestDirectory } = await load('host/guest-directory.js');
      const { mark, removeIn: remove } = await load('browser/directory.js');
      const { directoryOf, namesIn } = await load('browser/files.js');
      const { guardAgainstPageCache } = await load('browser/locks.js');
      for (const name of ['joined-a', 'a']) await mark('data', name);
      const names = async (dir) => (leave(), comeBack(), namesIn(await directoryOf(dir)));
      await failure(new GuestDirectory({ names, mark, remove, guardAgainstPageCache }, 'data').deleteCopy());
      return names('data');`);
    assert.ok(names.includes('a'));
  },
  LONG,
);
