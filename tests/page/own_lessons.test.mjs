// A teacher's own lessons: added to a copy of the site without a build, and embedded in a page.

import assert from 'node:assert/strict';
import { appendFile, cp, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { PREPARED_MS, ready } from './lib/learner.mjs';
import { press } from './lib/page.mjs';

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

scene('a lesson may have any name, and a host that has a page for each path', async (stage) => {
  const dir = join(stage.dir, 'host');
  await cp(need('KVORUM_SITE'), dir, { recursive: true });
  await cp(join(dir, 'index.html'), join(dir, 'lessons/Übung 1.md'));
  await writeFile(join(dir, 'lessons/Übung 1.txt'), lesson('A flag'));
  await writeFile(join(dir, 'lessons/list.txt'), 'Übung 1.txt\n');
  const tab = await (await stage.browser(stage.ends(await FileServer.start(dir)))).open('/?lesson');
  await press(tab, 'A flag');
  await tab.section('Keys');
  await press(tab, 'Run put flag up');
  await tab.says('[data-step=now] h3', /^Lower it/);
  await tab.put('flag', 'half');
  await tab.row('flag', 'half');
  await tab.page.reload();
  await tab.says('[data-step=now]:has(.goals) h3', /^Lower it/, PREPARED_MS);
});

scene('frames on different pages have different clusters, for any name', async (stage) => {
  const dir = join(stage.dir, 'host');
  await cp(need('KVORUM_SITE'), join(dir, 'kvorum'), { recursive: true });
  await writeFile(join(dir, 'kvorum/lessons/c++ & more.md'), lesson('A flag'));
  const plain = '<iframe src="kvorum/?lesson=c%2B%2B+%26+more" width="750" height="760"></iframe>';
  const element = `<script type="module" src="kvorum/assets/embed.js"></script>
    <kvorum-cluster lesson="c++ &amp; more"></kvorum-cluster>`;
  for (const [name, body] of Object.entries({ index: plain, other: plain, element })) {
    const head = '<!doctype html><title>A book</title><link rel="icon" href="data:,">';
    await writeFile(join(dir, `${name}.html`), head + body);
  }
  const server = stage.ends(await FileServer.start(dir));
  const { page } = await (await stage.browser(server)).open('/index.html');
  const frame = page.frameLocator('iframe');
  const cluster = async (name) => {
    if (name) await page.goto(`${server.url}/${name}.html`);
    await frame.getByRole('button', { name: 'Run put flag up' }).waitFor({ timeout: PREPARED_MS });
    return frame.locator('[data-field=cluster]').textContent();
  };
  const clusters = [await cluster(), await cluster('other'), await cluster('element')];
  assert.equal(new Set(clusters).size, 3);
  assert.equal(await cluster('index'), clusters[0]);
});

scene('an embedded task takes the focus only when the reader goes to it', async (stage) => {
  const dir = join(stage.dir, 'host');
  await cp(need('KVORUM_SITE'), join(dir, 'kvorum'), { recursive: true });
  await writeFile(
    join(dir, 'index.html'),
    `<!doctype html><title>A book</title><link rel="icon" href="data:,">
    <script type="module" src="kvorum/assets/embed.js"></script>
    <p style="height: 600px">A chapter.</p><kvorum-cluster lesson="exam-save"></kvorum-cluster>`,
  );
  const { page } = await (await stage.browser(stage.ends(await FileServer.start(dir)))).open('/');
  const frame = page.frameLocator('iframe');
  await frame.locator('.task').waitFor({ timeout: PREPARED_MS });
  await frame.getByRole('textbox', { name: 'Command' }).waitFor();
  const place = await page.evaluate(() => [scrollY, document.activeElement.tagName]);
  assert.deepEqual(place, [0, 'BODY']);
  for (const name of ['Hide', 'Terminal']) await frame.getByRole('button', { name }).click();
  await frame.locator('kvorum-terminal input:focus').waitFor();
});
