// A page that enters the back-forward cache, and returns. Chromium caches no page that holds a lock,
// so these tests imitate WebKit.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Site } from './tabs/browsers.mjs';

const LONG = { long: true, chromium: 'it imitates WebKit with the events of Chromium' };

/** A thread whose member gets no event of its own between `release` and its next start. */
const SUSPENDED = `
  import '/node_modules/kvorum/browser/thread.js';
  const { onmessage } = self;
  let isSuspended = false;
  self.setImmediate = (run) => setTimeout(() => isSuspended || run(), 10);
  self.onmessage = (event) => {
    for (const { type } of event.data) isSuspended = type === 'release' || (isSuspended && type !== 'start');
    onmessage(event);
  };`;

const WATCH = `globalThis.seen = [];
  const watch = etcd.watch('k/', { prefix: true });
  await watch.ready;
  (async () => { for await (const { key } of watch) seen.push(key); })();`;

/** WebKit's events, with a put in each. A real event runs microtasks after each listener. */
const LEAVE = `delete Document.prototype.onfreeze;
  dispatchEvent(new PageTransitionEvent('pagehide', { persisted: true }));
  for (const key of ['k/1', 'k/2']) etcd.put(key, '').catch(() => {});
  for (let count = 0; count < 100; count += 1) await null;
  document.dispatchEvent(new Event('visibilitychange', { bubbles: true }));`;

const RETURN = `dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }));
  await etcd.put('k/back', '');`;

const KEYS = `return (await etcd.get('k/', { prefix: true })).kvs.map(({ key }) => key);`;

async function invitation(stage) {
  stage.expects(...HUB_GONE);
  const [server] = await stage.servers(['a'], { start: [], shortTimeouts: true });
  server.flags = ['--cors', '*'];
  await server.start();
  return (await ctl(server, 'member', 'invite')).trim();
}

for (const [name, call, optionsOf, isAlone] of [
  ['a store', 'openStore', () => ({}), true],
  ['a member', 'open', () => ({}), true],
  ['three members', 'open', () => ({ members: 3 })],
  ['a guest', 'open', async (stage) => ({ join: await invitation(stage) })],
]) {
  scene(
    `a cached page with ${name} releases its files, and takes part again`,
    async (stage) => {
      const site = await Site.start(stage);
      await site.project.write('suspended.js', SUSPENDED);
      const options = { dir: 'data', thread: '/suspended.js', ...(await optionsOf(stage)) };
      const open = `globalThis.etcd = await kvorum.${call}(${JSON.stringify(options)});`;
      const first = await site.tabWith(`${open} ${WATCH} await etcd.put('k/0', '');`);
      await first.run(LEAVE);
      await first.freeze();
      const next = await site.tabWith(`${open} await etcd.put('k/next', '');`);
      assert.ok(await next.owns());
      // Several members may drop a write that no majority has.
      if (isAlone) assert.deepEqual(await next.run(KEYS), ['k/0', 'k/1', 'k/2', 'k/next']);
      await first.thaw();
      await first.run(RETURN);
      await next.kill();
      await first.show();
      await until('the takeover', first.owns);
      const keys = await first.run(KEYS);
      assert.deepEqual(keys.slice(-2), ['k/back', 'k/next']);
      assert.equal(keys[0], 'k/0');
      await until(
        'all events',
        async () => `${await first.run('return seen.sort()')}` === `${keys}`,
      );
    },
    LONG,
  );
}

scene(
  'a cached page ends a Worker that is still opening a file, and starts another',
  async (stage) => {
    const site = await Site.start(stage);
    await site.project.write(
      'slow.js',
      `import '/node_modules/kvorum/browser/thread.js';
      const { createSyncAccessHandle: open } = FileSystemFileHandle.prototype;
      FileSystemFileHandle.prototype.createSyncAccessHandle = async function () {
        const handle = (self.last = await open.call(this));
        const isNew = this.name === 'log-00000002' && handle.getSize() === 0;
        return isNew && !self.hasSpare ? new Promise(() => {}) : handle;
      };
      const member = navigator.storage.getDirectory().then((root) => root.getDirectoryHandle('data'));
      member.then(async (data) => (await data.getDirectoryHandle('1')).getFileHandle('log-00000002'))
        .then(() => (self.hasSpare = true), () => {});`,
    );
    const open = `globalThis.etcd = await kvorum.openStore({ dir: 'data', thread: '/slow.js' });`;
    const first = await site.tabWith(`${open} await etcd.put('k/0', 'x'.repeat(400_000));`);
    await first.run(LEAVE);
    const next = await site.tabWith(open.replace('slow', 'thread'));
    await next.kill();
    await first.run(RETURN);
    assert.deepEqual(await first.run(KEYS), ['k/0', 'k/1', 'k/2', 'k/back']);
  },
  LONG,
);
