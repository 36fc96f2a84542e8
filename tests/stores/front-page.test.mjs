// Runs the sample of a store in the repository's README under workerd, exactly as it is printed.

import assert from 'node:assert/strict';

import { pageOf } from '../lib/manual.mjs';
import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';

scene("README's sample of a store counts visits, also across a kill", async (stage) => {
  const readme = await pageOf('../README.md');
  const [, main] = readme.match(/^```js\n(import \{ store \}.*?)^```/ms);
  const stores = await Stores.start(stage, { main });
  const visit = async () => (await (await fetch(stores.url)).json()).visits;

  // The request that waits for workerd to listen is a visit, too.
  const first = await visit();
  assert.equal(await visit(), first + 1);
  await stores.kill();
  await stores.run();
  assert.ok((await visit()) > first + 1);
});
