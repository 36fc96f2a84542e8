// What axe finds: things that keep people from using the page with a keyboard, a screen reader, or
// eyes that see little contrast.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';

import { scene } from '../lib/scene.mjs';

const AXE = createRequire(import.meta.url).resolve('axe-core/axe.min.js');

scene('axe finds nothing wrong with the page, in light and in dark', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const source = await readFile(AXE, 'utf8');
  const found = [];
  const look = async ({ page }, where) => {
    for (const colorScheme of ['light', 'dark']) {
      await page.emulateMedia({ colorScheme, reducedMotion: 'reduce' });
      await page.evaluate(source);
      const { violations } = await page.evaluate(() => window.axe.run(document));
      found.push(...violations.map(({ id, nodes }) =>
        `${where}, ${colorScheme}: ${id}: ${nodes.slice(0, 3).map(({ html }) => html).join(' ')}`));
    }
  };
  const tab = await browser.open('/');
  await tab.leader();
  await tab.put('app/config', '{"a": 1}');
  await tab.row('app/config', '{"a": 1}');
  for (const name of ['Events', 'Leases', 'Transaction', 'Back', 'Filters', 'History']) {
    await tab.page.getByRole('button', { name, exact: true }).click();
    await look(tab, `the keys, after ${name}`);
  }
  await hub.etcdctl.run('put', 'app/other', 'value');
  await hub.etcdctl.run('user', 'add', 'ann:secret');
  await tab.section('Cluster');
  await tab.page.getByRole('button', { name: 'Invite', exact: true }).click();
  const shown = { Cluster: '.card', Health: '.operations button', Space: '.tile', Access: '[data-user]',
    Data: '.deed', Learn: '.lesson-list a' };
  for (const [section, part] of Object.entries(shown)) {
    await tab.section(section);
    await tab.page.locator(part).first().waitFor();
    await look(tab, section);
  }
  const lesson = await browser.open('/?lesson=leader');
  await lesson.says('.guess', /./);
  await look(lesson, 'a lesson');
  await lesson.close();
  const model = await browser.open('/?lesson=kubernetes');
  await model.says('.events b', /./);
  await look(model, 'the model of Kubernetes');
  await model.close();
  const terminal = await browser.open('/?terminal');
  await terminal.page.getByRole('textbox', { name: 'Command' }).waitFor();
  await look(terminal, 'the terminal');
  const lab = await browser.open('/?lab&lesson');
  await lab.page.getByRole('button', { name: 'Put', exact: true }).waitFor();
  await look(lab, 'the Lab');
  assert.deepEqual(found, []);
});
