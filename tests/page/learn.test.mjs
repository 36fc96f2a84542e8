// What teaches: a lesson beside the live cluster, the Lab, and a cluster within somebody's own page.

import assert from 'node:assert/strict';
import { mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { replay } from './lib/page.mjs';

/** Picks a member in a drawing. */
const pick = (page, member) => page.locator(`[data-node="${member}"]`).click();

/** Waits for the leader of a drawing, other than `before`. */
const drawnLeader = (page, before) => until('the drawing to have a leader', async () => {
  const leaders = await page.evaluate(() =>
    [...document.querySelectorAll('[data-role=leader][data-node]')].map((e) => e.dataset.node));
  return leaders.find((leader) => leader !== before);
});

scene('a lesson ticks off what was done to the cluster', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/?lesson=leader');
  const first = await tab.leader();
  await tab.show();
  const { page } = tab;
  const press = (name) =>
    page.locator('.live').getByRole('button', { name, exact: true }).click();
  const done = (title) => tab.says('[data-step=done] h3', new RegExp(title));

  await page.getByRole('button', { name: 'The others choose a new leader' }).click();
  await pick(page, first);
  await until('Crash to be highlighted', () => page.locator('[data-highlight]', { hasText: /^Crash$/ }).count());
  await press('Crash');
  await done('Crash it');
  await tab.says('.guessed', /You were right/);
  assert.equal(await page.locator('.link[data-fault=down]').count(), 2, 'its links are drawn so');
  await until('the focus to be on Restart', () =>
    page.evaluate(() => document.activeElement.textContent === 'Restart'));
  await replay(tab);
  await done('Watch it slowly');
  await tab.put('colour', 'blue');
  await done('Write without it');
  await tab.section('Cluster');
  await tab.says('.goals', /Not done: All have the newest revision/);
  await press('Restart');
  await done('Bring it back');
  await tab.says('.lessons .over', /Lesson complete/);

  // A link that is cut is drawn so, and a frozen leader loses its office.
  const leader = await tab.leader();
  const link = page.locator('.link').first();
  await link.click();
  await press('Cut');
  await until('the link to be cut', async () => (await link.getAttribute('data-fault')) === 'cut');
  await press('Up');
  await pick(page, leader);
  await press('Freeze');
  await drawnLeader(page, leader);
  await press('Resume');

  // Another lesson begins with all members.
  await press('Crash');
  await tab.member(leader, { role: 'stopped' });
  await page.getByRole('button', { name: 'All lessons' }).click();
  await page.getByRole('button', { name: 'Revision and version' }).click();
  await tab.leader();
});

scene('the Lab plays a cluster, and a link to a moment shows it again', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/?lab');
  await tab.show();
  const { page } = tab;
  const press = (name) => page.getByRole('button', { name, exact: true }).click();
  const first = await drawnLeader(page);
  await pick(page, first);
  await press('Crash');
  await drawnLeader(page, first);
  await page.getByLabel('Key', { exact: true }).fill('colour');
  await press('Put');
  await tab.says('.story', /colour/);

  await press('Share');
  const moment = () => page.evaluate(() => document.querySelector('[data-field=clock]').textContent);
  await page.getByLabel('Title of the link').pressSequentially('One leader less: 2 + 1');
  await page.keyboard.press('Enter');
  const address = await until('a link', () => page.evaluate(() => location.href.includes('title') && location.href));
  const again = await browser.open(address);
  await again.says('.shared h2', /^One leader less: 2 \+ 1$/);
  const [clock, story] = [await moment(), await page.locator('.story ol').first().innerText()];
  await again.says('[data-field=clock]', new RegExp(`^${clock.replace(/[.+]/g, '\\$&')}$`));
  assert.equal(await again.page.locator('.story ol').first().innerText(), story);
  assert.equal(await drawnLeader(again.page), await drawnLeader(page));
  await again.page.getByRole('button', { name: 'Watch from the start' }).click();
  await until('it to play', async () => await again.page.textContent('[data-field=clock]') !== clock);
  for (let faster = 0; faster < 4; faster += 1) {
    await again.page.getByRole('button', { name: 'Faster', exact: true }).click();
  }
  await again.says('[data-field=clock]', new RegExp(`^${clock.replace(/[.+]/g, '\\$&')}$`));

  const wrong = await browser.open('/?lab#10 dance 1');
  await wrong.says('[role=alert]', /dance/);
});

scene('a lesson in the Lab follows a leader into the minority', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/?lab&lesson=minority');
  await tab.show();
  const { page } = tab;
  const press = (name) => page.getByRole('button', { name, exact: true }).click();
  const done = (title) => tab.says('[data-step=done] h3', new RegExp(title));
  for (let faster = 0; faster < 4; faster += 1) await press('Faster');
  const old = await drawnLeader(page);
  await done('Wait for a leader');
  await press('Nothing yet');
  await press('Pause');
  await pick(page, old);
  await press('Cut off');
  await press('Put');
  await done('Cut it off, and write');
  await press('One of the others');
  await press('Play');
  await done('Let the others go on');
  await tab.says(`[data-log="${old}"] .superseded`, /^#2 ?term 1put a$/);
  await press('Restore all links');
  await done('Bring them together');
  await tab.says(`[data-log="${old}"] [data-index="2"]`, /^#2 ?term \d+new leader$/);
  await tab.says('.lessons .over', /Lesson complete/);
});

scene('a cluster lives within another page', async (stage) => {
  const host = join(stage.dir, 'host');
  await mkdir(host);
  await symlink(need('KVORUM_SITE'), join(host, 'kvorum'));
  await writeFile(join(host, 'index.html'), `<!doctype html><title>A handbook</title>
    <link rel="icon" href="data:,">
    <script type="module" src="kvorum/assets/embed.js"></script>
    <kvorum-cluster show="keys" cluster="handbook" style="--kvorum-accent: rgb(1, 2, 3)">
    </kvorum-cluster>`);
  const server = stage.ends(await FileServer.start(host));
  const browser = await stage.browser(server);
  const tab = await browser.open('/');
  await tab.show();
  const frame = tab.page.frameLocator('kvorum-cluster iframe');
  await frame.getByText('There are no keys yet').waitFor();
  await frame.getByRole('button', { name: 'New key' }).click();
  await frame.getByLabel('Key', { exact: true }).fill('chapter');
  await frame.getByLabel('Value', { exact: true }).fill('one');
  await frame.getByRole('button', { name: 'Put', exact: true }).click();
  await frame.locator('[data-key=chapter] .value', { hasText: 'one' }).waitFor({ state: 'attached' });
  assert.equal(await frame.locator('[data-member]').first().isVisible(), false, 'but its keys');
  const accent = await frame.locator('html').evaluate((html) =>
    getComputedStyle(html).getPropertyValue('--accent').trim());
  assert.equal(accent, 'rgb(1, 2, 3)');
});
