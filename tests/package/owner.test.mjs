// What `open` does with the locks of a directory. `node/owner.test.mjs` tests the locks themselves.

import assert from 'node:assert/strict';

import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

const OWNER = new URL('../../worker/package/node/owner.js', import.meta.url);

scene('an open that fails or loses keeps no member of its directory', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const printed = await project.run(`
    import assert from 'node:assert/strict';
    import { mkdirSync } from 'node:fs';
    import { open } from 'kvorum';
    import { own } from '${OWNER}';
    const options = { dir: 'data', members: 3, threads: false };
    mkdirSync('data/3', { recursive: true });
    const release = await own('data/3');
    await assert.rejects(open(options), /3 is in use here already/);
    release();
    await assert.rejects(open({ ...options, listen: 'https://127.0.0.1:0' }), /listens at http:/);
    const results = await Promise.allSettled([1, 2].map(() => open({ dir: 'data' })));
    console.log(results.map(({ status }) => status).sort().join());
  `);
  assert.equal(printed, 'fulfilled,rejected\n');
});

scene('a directory is free once the thread that had it is terminated', async (stage) => {
  const project = await Project.unpack(stage.dir);
  const printed = await project.run(`
    import assert from 'node:assert/strict';
    import { once } from 'node:events';
    import { Worker, parentPort } from 'node:worker_threads';
    import { open } from 'kvorum';
    const options = { dir: 'data', threads: false };
    if (parentPort) {
      parentPort.on('message', () => {});
      parentPort.postMessage(await (await open(options)).increment('n'));
    } else {
      const worker = new Worker(new URL(import.meta.url));
      await once(worker, 'message');
      await assert.rejects(open(options), /in use here already/);
      await worker.terminate();
      console.log(await (await open(options)).increment('n'));
    }
  `);
  assert.equal(printed, '2\n');
});
