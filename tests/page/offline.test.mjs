// Tests the service worker, which caches the site for offline use.

import { cp, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

/** Serves a copy of the site, and opens it in a tab. Returns when the browser has stored the site. */
async function visit(stage) {
  stage.expects(...HUB_GONE, /Failed to fetch|ERR_FAILED|NetworkError/);
  const dir = join(stage.dir, 'host');
  await cp(need('KVORUM_SITE'), dir, { recursive: true });
  const server = stage.ends(await FileServer.start(dir));
  const tab = await (await stage.browser(server)).open('/');
  await tab.leader();
  await until('the service worker', () =>
    tab.page.evaluate(() => navigator.serviceWorker.controller !== null),
  );
  return { dir, server, tab };
}

scene(
  'an update that was not downloaded completely leaves the old build for offline use',
  async (stage) => {
    const { dir, server, tab } = await visit(stage);
    const loadedBuild = () => tab.page.getAttribute('meta[name=kvorum-build]', 'content');
    const old = await loadedBuild();
    await tab.put('a', '1');
    await tab.row('a', '1');

    // Publish a new build that lists a missing file, so that its download cannot complete.
    const page = await readFile(join(dir, 'index.html'), 'utf8');
    await writeFile(join(dir, 'index.html'), page.replaceAll(old, 'next'));
    const { files } = JSON.parse(await readFile(join(dir, 'build.json'), 'utf8'));
    await writeFile(
      join(dir, 'build.json'),
      JSON.stringify({ build: 'next', files: { ...files, 'missing.js': '' } }),
    );
    await tab.page.reload();
    await until(
      'the next build',
      async () => (await loadedBuild()) === 'next' && server.asked.includes('/missing.js'),
    );
    await tab.leader();

    server.end();
    await tab.page.reload();
    await until('the old build', async () => (await loadedBuild()) === old);
    await tab.row('a', '1');
  },
);

scene('the manual opens without a network', async (stage) => {
  const { server, tab } = await visit(stage);
  server.end();
  await tab.page.goto(`${server.url}/docs/limits.html`);
  await tab.says('h1', /^Limits$/);
});
