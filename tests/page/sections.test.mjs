// The page as an app: each section has an address and fits the window, and nothing covers another.

import assert from 'node:assert/strict';
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';

import { need } from '../lib/env.mjs';
import { scene } from '../lib/scene.mjs';
import { PRACTICE, ready } from './lib/learner.mjs';
import { crashLeader } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';
import { until } from '../lib/until.mjs';

/** Each section, with something that it shows once it is complete. */
const SECTIONS = {
  cluster: '.card',
  health: '.operations button',
  keys: '.row',
  space: '.tile',
  access: '[data-user]',
  data: '.deed',
  learn: '.lesson-list a',
};
const LOOKS = [
  ['wide', 1440, 900, 'light'],
  ['dark', 1440, 900, 'dark'],
  ['phone', 390, 760, 'light'],
];

const focused = ({ page }, pattern) =>
  until(`the focus to be on ${pattern}`, async () => {
    const text = await page.evaluate(() => document.activeElement.textContent.trim().slice(0, 80));
    if (!pattern.test(text)) throw new Error(text);
    return true;
  });

scene(
  'each section fits the window, and the lesson and the terminal cover nothing',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open('/');
    const { page } = tab;
    await tab.leader();
    for (let round = 1; round <= 3; round += 1) {
      const puts = Array.from(
        { length: 90 / round },
        (_, n) =>
          `put /registry/${['pods', 'secrets', 'leases', 'events'][(n % 7) % 4]}/team-${n % 3}/n${n} ${'v'.repeat(n * 9 + 1)}\n`,
      );
      await hub.etcdctl.feed(`\n${puts.join('')}\n\n`, 'txn');
    }
    for (const line of [
      'user add ann:secret',
      'role add team',
      'role grant-permission team read --prefix app/',
      'user grant-role ann team',
    ])
      await hub.etcdctl.run(...line.split(' '));
    const shots = join(dirname(need('KVORUM_SITE')), 'shots');
    await mkdir(shots, { recursive: true });
    const look = async (name, check) => {
      for (const [kind, width, height, colorScheme] of LOOKS) {
        await page.setViewportSize({ width, height });
        await page.emulateMedia({ colorScheme });
        await page.screenshot({ path: join(shots, `${name}-${kind}.png`) });
        const [across, down] = await page
          .locator('main')
          .evaluate((main) => [
            main.scrollWidth - main.clientWidth,
            main.scrollHeight - main.clientHeight,
          ]);
        assert.equal(across, 0, `${name} is too wide, ${kind}`);
        await check(kind, down);
      }
    };
    for (const [name, part] of Object.entries(SECTIONS)) {
      await page.goto(`${hub.url}/#/${name}`);
      await page.locator(`[data-section=${name}] ${part}`).first().waitFor();
      // The members' cards are below the first screen, and the course is long.
      await look(name, (kind, down) =>
        assert.ok(
          kind === 'phone' || /cluster|learn/.test(name) || down === 0,
          `${name} is ${down} px too high`,
        ),
      );
    }

    await page.goto(`${hub.url}${PRACTICE}#/learn`);
    await page.getByRole('button', { name: 'Backup and restore' }).click();
    await ready(tab);
    await (
      await openTerminal(tab)
    )('put exam passed');
    await tab.says('[data-step=now]', /Save it/);
    await look('lesson', async (kind) => {
      const [main, lesson, terminal] = await Promise.all(
        ['main', '.lessons', '.dock'].map((part) => page.locator(part).boundingBox()),
      );
      const bottom = ({ y, height }) => Math.floor(y + height);
      assert.ok(main.height > 150 && bottom(main) <= terminal.y, kind);
      assert.ok(terminal.x + terminal.width <= lesson.x || bottom(lesson) <= terminal.y, kind);
      assert.ok(main.x + main.width <= lesson.x || bottom(main) <= lesson.y, kind);
    });
  },
);

scene('the keyboard keeps its focus when a control goes', async (stage) => {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open(PRACTICE);
  await tab.leader();
  await tab.page.getByRole('button', { name: 'Put it' }).press('Enter');
  await crashLeader(tab);
  await tab.says('.next-step p', /leads without/);
  await tab.page.getByRole('button', { name: /^Bring member/ }).press('Enter');
  await focused(tab, /^Take a lesson$/);
  await tab.section('Learn');
  await tab.page.getByRole('button', { name: 'Kill the leader' }).press('Enter');
  await focused(tab, /^Kill the leader$/);
  await tab.page.getByRole('button', { name: 'The others choose a new leader' }).press('Enter');
  await until('the focus to be in the lesson', () => tab.page.locator('.lessons :focus').count());
  await tab.page.keyboard.press('/');
  await until('the focus to be on Search', () => tab.page.locator('#search:focus').count());
});
