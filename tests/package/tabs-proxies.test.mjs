// Reactive arguments in a tab that sends its requests to another one.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { Site } from './tabs/browsers.mjs';

scene(
  'a request in a proxy reaches the member of another client',
  async (stage) => {
    const tab = await (await Site.start(stage)).openTab();
    const count = await tab.run(`
      await (await kvorum.openStore({ dir: 'data' })).put('a', '1');
      const follower = await kvorum.openStore({ dir: 'data' });
      return (await follower.call('kv/range', new Proxy({ key: btoa('a') }, {}))).count;`);
    assert.equal(count, '1');
  },
  { long: true },
);
