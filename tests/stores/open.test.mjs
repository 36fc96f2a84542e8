// `open()` in a Worker, from the tarball.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';

const ENTRY = 'node_modules/kvorum/workerd/index.js';

const WORKER = `
  import { open } from './${ENTRY}';

  async function use(options) {
    const etcd = await open(options);
    const events = etcd.watch('a');
    await events.ready;
    await etcd.put('a', 'b', { ttl: 60 });
    const { value: event } = await events[Symbol.asyncIterator]().next();
    const { length } = await etcd.members();
    const { dbSizeQuota } = await etcd.call('maintenance/status');
    await etcd.close();
    return [event.value, event.modRevision, length, dbSizeQuota].join();
  }

  export default {
    fetch: (request) => request.json().then(use).catch(String).then((text) => new Response(text)),
  };`;

scene(
  'open runs members in the memory of a Worker, in one request after another',
  async (stage) => {
    const { project, url } = await Stores.start(stage, { main: WORKER, classes: {} });
    const resolved = await project.run('console.log(import.meta.resolve("kvorum"))', [
      process.execPath,
      '--conditions=workerd',
    ]);
    assert.ok(resolved.trimEnd().endsWith(ENTRY), resolved);
    const use = async (options) =>
      (await fetch(url, { method: 'POST', body: JSON.stringify(options) })).text();
    assert.equal(await use({}), 'b,2,1,8388608');
    assert.equal(await use({ members: 3, quotaBytes: 1_000_000 }), 'b,2,3,1000000');
    assert.match(await use({ dir: 'data' }), /open has no option dir in a Worker/);
  },
);
