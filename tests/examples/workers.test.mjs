// Runs the READMEs of the examples board, visits and config with wrangler. The tests in tests/stores
// cover more of their behaviour, without wrangler.

import assert from 'node:assert/strict';

import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Example, SCENE } from './example.mjs';
import { checkLooks } from './looks.mjs';

/** The outputs that the comments of these commands promise. */
const promised = (commands) => [...commands.matchAll(/# (.*)/g)].map(([, text]) => text).join('');

scene(
  'the board runs by its README',
  async (stage) => {
    stage.expects(...HUB_GONE);
    const example = await Example.copy(stage, 'board');
    const [start, deploy] = await example.blocks(2);
    await example.serve(start, example.url(8787));
    const browser = await stage.browser({ url: example.url(8787) });
    const [ann, bob] = [
      await browser.open('/?room=one#local'),
      await browser.open('/?room=one#local'),
    ];
    await bob.page.fill('#text', 'Write the README');
    await bob.page.press('#text', 'Enter');
    await ann.says('#todo li p', /^Write the README$/);
    await ann.says('#people', /^2 people here$/);
    await checkLooks(ann.page, 'board');
    await example.deploy(deploy);
  },
  SCENE,
);

scene(
  'the counter of visits runs by its README',
  async (stage) => {
    const example = await Example.copy(stage, 'visits');
    const [start, visit, deploy] = await example.blocks(3);
    await example.serve(start, `${example.url(8787)}/another-page`);
    assert.equal(await example.run(visit), promised(visit));
    await example.deploy(deploy);
  },
  SCENE,
);

scene(
  'the configuration runs by its README, and reports that its cluster is away',
  async (stage) => {
    const example = await Example.copy(stage, 'config');
    const [startCluster, startWorker, putAndRead, deploy] = await example.blocks(4);
    const cluster = await example.serve(startCluster, `${example.url(8788)}/health`);
    await example.serve(startWorker, example.url(8787));
    // The test's own first request is in the Worker's cache for some seconds.
    const hasColor = async () => (await example.run(putAndRead)).endsWith(promised(putAndRead));
    await until('the colour', hasColor);
    await example.deploy(deploy);

    await cluster.kill();
    const response = await until('an error', async () => {
      const response = await fetch(example.url(8787));
      return response.status === 503 && response;
    });
    assert.deepEqual(await response.json(), { error: 'the configuration cannot be read' });
    assert.equal(response.headers.get('Cache-Control'), 'no-store');
  },
  SCENE,
);
