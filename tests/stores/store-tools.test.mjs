// The manual's first lines with Cloudflare's own tools, which the long form installs.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { Project } from '../lib/package.mjs';
import { freePorts } from '../lib/ports.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

// These need Node 22, which is installed with them.
const TOOLS = [
  `node-${process.platform}-${process.arch}@22.24.0`,
  'wrangler@4.124.0',
  'vitest@5.1',
  '@cloudflare/vitest-plugin@1.11.3',
];
const TSC = new URL('../node_modules/.bin/tsc', import.meta.url).pathname;

/** The first block of code in this language in a page of the manual. */
async function block(page, language, containing = '') {
  const text = await readFile(new URL(`../../docs/${page}`, import.meta.url), 'utf8');
  return [...text.matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms'))].find(
    ([, code]) => code.includes(containing),
  )[1];
}

const TYPED = `
import { Code, Store, serveApi, servePage, signToken, store, type StoreOptions } from 'kvorum/cloudflare';
export class Rooms extends Store<Env> {
  options(name: string): StoreOptions { return { history: name && this.env.STORES ? '1h' : 1000 }; }
}
export async function use(request: Request, env: Env, assets: Fetcher): Promise<Response> {
  const etcd = store(env.STORES, 'a', { locationHint: 'weur' });
  const value: string = (await etcd.get('k')).kvs[0].value;
  await etcd.restore(await etcd.backup());
  // @ts-expect-error
  await signToken(value, { store: 'a', access: 'all', ttl: Code.Canceled });
  await servePage(request, env.STORES, { store: 'a', access: 'admin', base: '/', assets });
  return serveApi(request, env.STORES, { secret: value });
}`;

const ARCHIVED = `
import { evictDurableObject } from 'cloudflare:test';
import { env } from 'cloudflare:workers';
import { store } from 'kvorum/cloudflare';
import { expect, test, vi } from 'vitest';
test('a store is restored from R2', async () => {
  const etcd = store(env.STORES, 'archived');
  await etcd.put('k', 'v');
  await evictDurableObject(env.STORES.getByName('archived'));
  await etcd.destroy();
  expect((await env.BUCKET.list()).objects[0].key).toMatch(/^stores\\/archived\\//);
  await etcd.restoreArchive();
  await etcd.restore(await etcd.backup());
  for await (const { value } of etcd.watch('k', { revision: 1 })) return expect(value).toBe('v');
}, 60_000);
test('a key expires by fake timers', async () => {
  vi.useFakeTimers();
  const etcd = store(env.STORES, 'faked');
  await etcd.put('code', '1234', { ttl: 60 });
  vi.advanceTimersByTime(61_000);
  expect((await etcd.get('code').finally(vi.useRealTimers)).count).toBe(0);
}, 60_000);`;

scene(
  'the manual works with wrangler, Vitest and TypeScript',
  async (stage) => {
    const project = await Project.create(stage.dir);
    const { dir } = project;
    await project.install(TOOLS);
    const bin = join(dir, 'node_modules/.bin');
    const env = {
      ...process.env,
      PATH: [join(dir, 'node_modules', TOOLS[0].split('@')[0], 'bin'), process.env.PATH].join(':'),
      NODE_TEST_CONTEXT: undefined,
      XDG_CONFIG_HOME: dir,
      // No tool may ask Cloudflare for anything.
      WRANGLER_SEND_METRICS: 'false',
      WRANGLER_SEND_ERROR_REPORTS: 'false',
      WRANGLER_HIDE_BANNER: 'true',
      CLOUDFLARE_CF_FETCH_ENABLED: 'false',
    };
    const run = (program, ...args) =>
      promisify(execFile)(program, args, { cwd: dir, env }).catch(({ stdout, stderr }) =>
        assert.fail(`${program}: ${stdout}${stderr}`),
      );
    const config = await block('edge.md', 'jsonc');
    await project.write('index.js', await block('edge.md', 'js'));
    await project.write('wrangler.jsonc', config);
    await run(join(bin, 'wrangler'), 'deploy', '--dry-run');

    await run(join(bin, 'wrangler'), 'types');
    await project.write('typed.ts', TYPED);
    await run(
      TSC,
      '--noEmit',
      '--strict',
      '--skipLibCheck',
      '--allowJs',
      '--lib',
      'esnext',
      '--target',
      'esnext',
      '--module',
      'esnext',
      '--moduleResolution',
      'bundler',
      'worker-configuration.d.ts',
      'typed.ts',
    );

    const [port, inspector] = await freePorts(2);
    async function dev(check) {
      const child = spawn(
        join(bin, 'wrangler'),
        ['dev', '--ip', '127.0.0.1', '--port', port, '--inspector-port', inspector],
        { cwd: dir, env, stdio: 'ignore', detached: true },
      );
      try {
        await until('the Worker', () => check(`http://127.0.0.1:${port}`), 120_000);
      } finally {
        process.kill(-child.pid, 'SIGKILL');
        await once(child, 'exit');
      }
    }
    await dev(async (url) => (await (await fetch(url)).json()).kvs[0].value === 'here');

    const extended = (more) => project.write('wrangler.jsonc', config.replace('{', `{ ${more},`));
    await extended(
      '"r2_buckets": [{ "binding": "BUCKET", "bucket_name": "bucket" }], "vars": { "STORE_ARCHIVE": "r2://BUCKET/stores" }',
    );
    await project.write('vitest.config.js', await block('edge.md', 'js', 'defineConfig'));
    await project.write('manual.test.js', await block('edge.md', 'js', 'expect('));
    await project.write('archive.test.js', ARCHIVED);
    assert.match((await run(join(bin, 'vitest'), 'run', '--no-color')).stdout, /Tests +3 passed/);

    await cp(join(dir, 'node_modules/kvorum/page'), join(dir, 'public/kvorum'), {
      recursive: true,
    });
    await extended('"assets": { "directory": "public", "binding": "ASSETS" }');
    await project.write(
      'index.js',
      `
    import { servePage } from 'kvorum/cloudflare';
    export { Store } from 'kvorum/cloudflare';
    export default { fetch: (request, env) => servePage(request, env.STORES, { store: 'a', access: 'admin', base: '/a/', assets: env.ASSETS }) };`,
    );
    await dev(
      async (url) =>
        /kvorum-build/.test(await (await fetch(`${url}/a/`)).text()) &&
        (await fetch(`${url}/a/assets/boot.js`)).ok,
    );
  },
  { long: true, timeout: 900_000 },
);
