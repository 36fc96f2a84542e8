// The page loads the Workers of its members before it knows whether they may start.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

/** Runs in the page: holds its files back until `release`, and collects the errors of its Workers. */
function startLate() {
  const { storage } = navigator;
  const getDirectory = storage.getDirectory.bind(storage);
  const released = new Promise((resume) => (globalThis.release = resume));
  storage.getDirectory = () => released.then(() => getDirectory());
  globalThis.workerErrors = [];
  globalThis.Worker = class extends Worker {
    constructor(...args) {
      super(...args);
      this.addEventListener('error', ({ message }) => globalThis.workerErrors.push(message));
    }
  };
}

scene('members that wait for their start do not crash when the section changes', async (stage) => {
  const browser = await stage.browser(await stage.hub());
  const tab = await browser.open();
  await tab.leader();
  await tab.page.addInitScript(startLate);
  await tab.page.reload();
  await tab.member('1', { reason: 'waiting' });
  // The members report fewer messages while the drawing is hidden.
  await tab.section('Keys');
  await tab.section('Cluster');
  await tab.page.evaluate(() => globalThis.release());
  await tab.leader();
  assert.deepEqual(await tab.page.evaluate(() => globalThis.workerErrors), []);
});

/** Runs in the page: lets its module start only once the members' Workers exist. */
function awaitWorkers() {
  const instantiate = WebAssembly.instantiateStreaming;
  WebAssembly.instantiateStreaming = async (...args) => {
    while (!globalThis.earlyWorkers?.size) await new Promise((resume) => setTimeout(resume, 20));
    return instantiate(...args);
  };
}

scene(
  'the page takes the Workers that began before it, and those that it leaves end',
  async (stage) => {
    const hub = await stage.hub();
    const browser = await stage.browser(hub);
    const lab = await browser.open('/?lab');
    await lab.page.locator('.diagram').waitFor();
    assert.equal(lab.workersSeen, 0);

    await browser.context.addInitScript(awaitWorkers);
    const invalid = await browser.open('/?members=1,a');
    await invalid.says('[role=alert]', /invalid/);
    await until('the end', () => invalid.workersSeen === 3 && invalid.page.workers().length === 0);

    const tab = await browser.open('/');
    await tab.leader();
    assert.equal(tab.workersSeen, 3);
  },
  { long: true, chromium: 'it counts Workers' },
);
