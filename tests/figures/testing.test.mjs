// How long the clusters of `kvorum/testing` take to start, and to simulate a minute. `cargo xtask
// figures` runs this; it asserts nothing about times.

import assert from 'node:assert/strict';

import { FileServer } from '../lib/files.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

/** Runs on each platform. Returns milliseconds: the first start, and then medians. */
async function measure({ Clock, cluster }) {
  const time = async (work) => {
    const begun = performance.now();
    const result = await work();
    return { result, ms: Math.round(performance.now() - begun) };
  };
  const median = async (measureOnce) => {
    const all = [];
    for (let round = 0; round < 9; round += 1) all.push(await measureOnce());
    return all.sort((one, other) => one - other)[4];
  };
  const start = async (options) => {
    const { result, ms } = await time(() => cluster(options));
    await result.close();
    return ms;
  };
  const first = await start();
  const clock = new Clock();
  const etcd = await cluster({ seed: 1, clock });
  for (let key = 0; key < 1000; key += 1) await etcd.client.put(`key${key}`, 'x'.repeat(256));
  const state = await etcd.save();
  const minute = await median(async () => (await time(() => clock.advance(60_000))).ms);
  await etcd.close();
  return [first, await median(start), await median(() => start({ state })), minute];
}

scene('clusters for tests', async (stage) => {
  const project = await Project.create(stage.dir);
  const inNode = JSON.parse(
    await project.run(`
    console.log(JSON.stringify(await (${measure})(await import('kvorum/testing'))));
  `),
  );
  await project.write(
    'index.html',
    '<!doctype html><title>kvorum</title><link rel="icon" href="data:,">',
  );
  const browser = await stage.browser(stage.ends(await FileServer.start(project.dir)));
  const { page } = await browser.open('/');
  const inChromium = await page.evaluate(
    `import('/node_modules/kvorum/browser/testing.js').then(${measure})`,
  );
  assert.equal(inChromium.length, inNode.length);
  console.log('| | first start ms | later starts ms | from a state ms | a simulated minute ms |');
  console.log('| --- | ---: | ---: | ---: | ---: |');
  console.log(`| Node | ${inNode.join(' | ')} |`);
  console.log(`| Chromium | ${inChromium.join(' | ')} |`);
});
