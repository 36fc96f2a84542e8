// The drawing explains one thing at a time, and the lessons are a course.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { PRACTICE, ready } from './lib/learner.mjs';
import { crashLeader, press } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';

const visible = ({ page }, selector) =>
  page.locator(`${selector}:visible`).evaluateAll((all) => all.map((one) => one.innerText.trim()));

scene(
  'each entry says what it is, and counters and legends come when they matter',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open('/');
    const leader = await tab.leader();
    const legend = (names) =>
      until(names, async () => `${await visible(tab, '.legend [role=button]')}` === names);
    await legend('');
    await press(tab, 'More');
    await legend('heartbeat,applied,election timer');
    assert.deepEqual(await visible(tab, '.figures'), []);
    await press(tab, 'Put it');
    await tab.says('.cells [data-stage=applied]:last-child', /^(#\d+ ?term \d+put key1\n?){3}$/);
    await legend('heartbeat,applied,election timer');

    await crashLeader(tab);
    await tab.says('[data-condition=degraded] .condition', /^2 of 3 voters are up/);
    await tab.says('.cells [data-stage]:last-child', /new leader/);
    const colour = (selector) => tab.page.locator(selector).last().getAttribute('data-colour');
    assert.notEqual(
      await colour(`[data-log="${leader}"] [data-stage]`),
      await colour('.cells [data-stage]:last-child'),
    );
    await press(tab, 'Show the counters');
    assert.equal((await visible(tab, '.figures')).length, 3);
    await tab.section('Health');
    await tab.says('.health [data-condition=degraded]', /^2 of 3 voters answer/);
    await tab.says('[data-field=silence]', /No answer since/);

    // Keys are not named in the logs once reading them needs a login.
    await hub.etcdctl.run('user', 'add', 'root:pw');
    await hub.etcdctl.run('user', 'grant-role', 'root', 'root');
    await hub.etcdctl.run('auth', 'enable');
    await hub.etcdctl.run('--user', 'root:pw', 'put', 'hush', '1');
    await tab.says('.cells [data-stage]:last-child .command', /^put\nput$/);
  },
);

scene(
  "a lesson and the terminal's files outlast a reload, and the course goes on",
  async (stage) => {
    const hub = await stage.hub();
    const browser = await stage.browser(hub);
    const tab = await browser.open(`${PRACTICE}#/learn`);
    await browser.saves(stage.dir);
    await tab.leader();
    await tab.says(
      '.lesson-list li',
      /What etcd is for.+3 min[^]*message by message.+min · in the Lab/,
    );
    await press(tab, 'Backup and restore');
    await ready(tab);
    let run = await openTerminal(tab);
    await run('./etcdctl put exam passed', 'etcdctl snapshot save /opt/plain.db');
    await tab.says('.near-miss', /saved without certificates/);

    await tab.page.reload();
    await tab.leader();
    await tab.says('[data-step=now] h3', /Save it/);
    await tab.says('.near-miss', /saved without certificates/);
    run = await openTerminal(tab);
    assert.equal(await run('ls /opt'), 'plain.db\n');
    await tab.page.getByRole('button', { name: /^Run sudo/ }).click();
    await tab.says('[data-step=now] h3', /Lose it/);
    await run('vi /etc/kubernetes/manifests/etcd.yaml');
    await tab.page.locator('kvorum-manifest textarea').press('Escape');
    assert.ok(await tab.page.locator('kvorum-terminal').isVisible());

    await press(tab, 'All lessons');
    await tab.page.getByRole('link', { name: 'A leader in the minority' }).click();
    await tab.says('#lesson-title', /A leader in the minority/);
    await tab.page.getByRole('link', { name: 'Learn', exact: true }).click();
    await until('the course', () =>
      tab.page.getByRole('link', { name: 'Start the course' }).isVisible(),
    );
  },
);

scene(
  'a lesson opens at the section of its link, and is ticked off in other tabs',
  async (stage) => {
    const browser = await stage.browser(await stage.hub());
    const list = await browser.open('/#/learn');
    await list.says('.lesson-list [data-done=false]', /Compaction/);
    const tab = await browser.open('/?lesson=compaction#/keys');
    await ready(tab);
    assert.match(tab.page.url(), /~practice.*#\/keys$/);
    await press(tab, 'Run put diary monday');
    await tab.row('diary', 'monday');
    const rest = [
      /^Run put diary tuesday/,
      /^It keeps its newest/,
      /^Run compaction/,
      /^Run get diary/,
    ];
    for (const name of rest) await press(tab, name);
    await list.says('.lesson-list [data-done=true]', /^Compaction/);
  },
);
