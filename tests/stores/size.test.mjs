// What is deployed to Cloudflare stays well below its limit for a Worker's size.

import assert from 'node:assert/strict';
import { readFile, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { test } from 'node:test';
import { gzipSync } from 'node:zlib';

import { need } from '../lib/env.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

const GZIPPED_BYTES_MAX = 2_000_000;

async function checkSize(dir, isBundled) {
  const names = (await readdir(dir, { recursive: true })).filter(
    (name) => /\.(js|wasm)$/.test(name) && isBundled(name),
  );
  assert.ok(names.includes('kvorum_worker_bg.wasm'));
  const files = await Promise.all(names.map((name) => readFile(join(dir, name))));
  const { length } = gzipSync(Buffer.concat(files));
  console.log(`${length} bytes gzipped`);
  assert.ok(length < GZIPPED_BYTES_MAX, `${length} bytes`);
}

test("a cluster's Worker has less than 2 MB gzipped", () =>
  checkSize(need('KVORUM_BUNDLED_EDGE'), () => true));

scene('the package adds less than 2 MB gzipped to a Worker', async (stage) => {
  const { dir } = await Project.unpack(stage.dir);
  // The page is served as static assets, and only `kvorum/testing` imports the rules of faults.
  const isBundled = (name) => !name.startsWith('page/') && !name.endsWith('kvorum_faults.js');
  await checkSize(join(dir, 'node_modules/kvorum'), isBundled);
});
