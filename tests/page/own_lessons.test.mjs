// A teacher's own lessons: added to a copy of the site without a build, and embedded in a page.

import assert from 'node:assert/strict';
import { appendFile, cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { ready } from './lib/learner.mjs';

const lesson = (title) =>
  `# ${title}\n\nAn exercise.\n\n## Raise it\ntry: put flag up\nuntil: value flag = up | It is up\n\n` +
  'Put it.\n\n## Lower it\nuntil: value flag = down | It is down\n\nPut it again.\n';

scene('a lesson that is added to the site reaches students, also offline', async (stage) => {
  stage.expects(...HUB_GONE, /Failed to fetch|ERR_FAILED|NetworkError/);
  const dir = join(stage.dir, 'host');
  await cp(need('KVORUM_SITE'), dir, { recursive: true });
  await writeFile(join(dir, 'lessons/draft.md'), lesson('A draft'));
  const server = stage.ends(await FileServer.start(dir));
  const tab = await (await stage.browser(server)).open('/?lesson=draft');
  await ready(tab);
  await until('the service worker', () =>
    tab.page.evaluate(() => navigator.serviceWorker.controller !== null),
  );

  await writeFile(join(dir, 'lessons/flag.md'), lesson('A flag'));
  await appendFile(join(dir, 'lessons/list.txt'), '# Ours\nflag.md\n');
  await tab.page.goto(`${server.url}/?lesson`);
  await tab.says('.lesson-list', /A flag/);

  server.end();
  for (const name of ['flag', 'draft']) {
    await tab.page.goto(`${server.url}/?lesson=${name}`);
    await ready(tab);
    await tab.says('#lesson-title', new RegExp(`^A ${name}$`));
  }
});

scene(
  'each embedded lesson has its first step in view, and a cluster of its own',
  async (stage) => {
    stage.expects(/404/);
    // Like mdBook, this host has no files of Markdown, and a rem of 10 px.
    const dir = join(stage.dir, 'host');
    const filter = (path) => !path.endsWith('.md');
    await cp(need('KVORUM_SITE'), join(dir, 'kvorum'), { recursive: true, filter });
    await writeFile(join(dir, 'kvorum/lessons/flag.txt'), lesson('A flag'));
    await writeFile(
      join(dir, 'index.html'),
      `<!doctype html><title>A book</title><link rel="icon" href="data:,">
    <style>html { font-size: 10px } body { width: 750px }</style>
    <script type="module" src="kvorum/assets/embed.js"></script>
    <kvorum-cluster id="first" lesson="flag" cluster="docs" show="keys"></kvorum-cluster>
    <kvorum-cluster id="second" lesson="flag"></kvorum-cluster>
    <iframe id="plain" src="kvorum/?cluster=~practice&lesson=purpose" width="750" height="760"></iframe>`,
    );
    const server = stage.ends(await FileServer.start(dir));
    const { page } = await (await stage.browser(server)).open('/');
    await page.setViewportSize({ width: 800, height: 2400 });
    const frames = ['#first iframe', '#second iframe', '#plain'].map((it) => page.frameLocator(it));
    const clusters = [];
    for (const frame of frames) {
      const isInView = (goals) => goals.getBoundingClientRect().bottom <= innerHeight;
      assert.ok(await frame.locator('.goals').evaluate(isInView));
      clusters.push(await frame.locator('[data-field=cluster]').textContent());
    }
    assert.equal(new Set(clusters.filter((name) => name.startsWith('~practice-'))).size, 3);

    const at = (index, title) =>
      frames[index].locator('[data-step=now]:has(.goals)', { hasText: title }).waitFor();
    await frames[0].getByRole('button', { name: 'Run put flag up' }).click();
    await at(0, 'Lower it');
    await page.reload();
    await at(0, 'Lower it');
    await at(1, 'Raise it');
  },
);
