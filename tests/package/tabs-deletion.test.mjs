// A deletion that was cut off must not take what was stored after it.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { Site } from './tabs/browsers.mjs';

const LONG = { long: true };
const open = (dir) => `globalThis.etcd = await kvorum.openStore({ dir: '${dir}' });`;
const write = (dir, key) => `${open(dir)} await etcd.put('${key}', ''); await etcd.close();`;
const keys = (dir) => `${open(dir)}
  const { kvs } = await etcd.get('', { prefix: true });
  await etcd.close();
  return kvs.map(({ key }) => key);`;
const DATA = `(await (await navigator.storage.getDirectory()).getDirectoryHandle('data'))`;

/** Begins to delete `data`, with a Worker that gets its message only at `resume()`. */
const BEGIN = `await new Promise((resolve) => {
  const { postMessage } = Worker.prototype;
  Worker.prototype.postMessage = function (message) {
    Worker.prototype.postMessage = postMessage;
    globalThis.resume = () => this.postMessage(message);
    resolve();
  };
  globalThis.deletion = failure(kvorum.deleteDirectory('data'));
});`;

/** Returns a tab, after another one has ended in the deletion of `data`. */
async function afterCutDeletion(stage) {
  const site = await Site.start(stage);
  await (await site.tabWith(write('data', 'old') + BEGIN)).kill();
  return site.openTab();
}

scene(
  'a deletion that was cut off spares a later store inside its directory',
  async (stage) => {
    const tab = await afterCutDeletion(stage);
    await tab.run(write('data/inner', 'new'));
    assert.deepEqual(await tab.run(keys('data')), []);
    assert.deepEqual(await tab.run(keys('data/inner')), ['new']);
  },
  LONG,
);

scene(
  'a deletion that was cut off spares a directory that 0.6.0 has opened since',
  async (stage) => {
    const tab = await afterCutDeletion(stage);
    await tab.run(`await ${DATA}.getFileHandle('marker-1', { create: true });`);
    assert.deepEqual(await tab.run(keys('data')), ['old']);
  },
  LONG,
);

scene(
  'a deletion does not go on when its page returns from the back-forward cache',
  async (stage) => {
    const site = await Site.start(stage);
    // WebKit releases the locks of a cached page.
    const first = await site.tabWith(`${write('data', 'old')}
      const [request, releases] = [navigator.locks.request.bind(navigator.locks), []];
      navigator.locks.request = (name, options, work) => request(name, options, (lock) =>
        Promise.race([work(lock), new Promise((resolve) => releases.push(resolve))]));
      AbortSignal.timeout = () => new AbortController().signal;
      ${BEGIN}
      dispatchEvent(new PageTransitionEvent('pagehide', { persisted: true }));
      for (const release of releases) release();`);
    const next = await site.tabWith(write('data', 'new'));
    const outcome = await first.run(`
      dispatchEvent(new PageTransitionEvent('pageshow', { persisted: true }));
      resume();
      return deletion;`);
    assert.deepEqual(await next.run(keys('data')), ['new']);
    assert.match(outcome, /^14 .*the page was left/);
  },
  LONG,
);
