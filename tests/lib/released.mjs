// The scripts of the release 3a1c10af beside today's, in a Worker with stores. They come from git's
// history, so only long forms use them. Today's wasm modules stand in for those of the release.

import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import { cp, mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

const RELEASE = '3a1c10af';
const ROOT = fileURLToPath(new URL('../..', import.meta.url));
const TODAY = 'node_modules/kvorum';
/** Within today's package, because workerd gets all modules below that. */
const RELEASED = `${TODAY}/${RELEASE}`;
/** The scripts of worker/cloudflare that the release's bundle/package.rs copies. */
const SHARED = 'backups consoles files instances padding r2 services sidecar'.split(' ');
/** The directory of each wasm module in the release's package. */
const MODULES = { kvorum_worker: '', kvorum_sidecar: '', kvorum_tabs: 'cloudflare/shared' };

const run = promisify(execFile);

/** Lays out the release's package in the project of `Stores`, once. Returns its directory. */
export async function installReleased({ project: { dir } }) {
  const target = join(dir, RELEASED);
  if (existsSync(target)) return target;
  const sources = join(dir, RELEASE);
  await mkdir(sources);
  await run('git', ['archive', '-o', `${sources}.tar`, `${RELEASE}:worker`], { cwd: ROOT });
  await run('tar', ['-xf', `${sources}.tar`, '-C', sources]);
  await cp(join(sources, 'package'), target, { recursive: true });
  await cp(join(sources, 'host.js'), join(target, 'host.js'));
  for (const name of SHARED)
    await cp(join(sources, `cloudflare/${name}.js`), join(target, `cloudflare/shared/${name}.js`));
  for (const [module, place] of Object.entries(MODULES)) {
    const [glue, wasm] = [`${module}.js`, `${module}_bg.wasm`];
    await cp(join(dir, TODAY, 'generated', glue), join(target, place, glue));
    await cp(join(dir, TODAY, wasm), join(target, place, wasm));
  }
  return target;
}

/**
 * Restarts workerd on its objects. `object` is the version of the class `Store`, and `worker` that
 * of all other exports of `kvorum/cloudflare`: `'released'` or `'today'`.
 */
export async function deployVersions(stores, { object, worker = object }) {
  await installReleased(stores);
  const entry = (version) =>
    `'../${{ released: RELEASED, today: TODAY }[version]}/cloudflare/index.js'`;
  const source = `export * from ${entry(worker)}; export { Store } from ${entry(object)};`;
  await stores.deploy({ files: { 'kvorum/cloudflare': source } });
}
