// The page tells lessons what the learner has really run and seen, also across a reload.
// web/lab/tests/lessons has near misses for all steps, on a sketch of the page.

import assert from 'node:assert/strict';

import { scene as anyScene } from '../lib/scene.mjs';
import { showTree } from '../lib/keys.mjs';
import { until } from '../lib/until.mjs';
import { Learner, PREPARED_MS, SCENE_MS, ready } from './lib/learner.mjs';
import { inSight, press } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';
import { waysOf } from './lib/ways.mjs';

const scene = (name, play) => anyScene(name, play, { timeout: SCENE_MS });

async function open(stage, name) {
  const learner = await Learner.open(stage, `lesson=${name}`);
  const { tab, page, run } = learner;
  const at = async (title) => {
    await tab.says('[data-step=now] h3', new RegExp(`^${title}`), PREPARED_MS);
    await learner.guess();
  };
  return {
    learner,
    tab,
    page,
    run,
    at,
    hint: (text) => tab.says('.near-miss', text),
    done: (text) => tab.says('[data-step=done]:not([data-read])', text),
    solve: async () => waysOf(name, (await learner.step()).title)[0](learner),
    reload: async () => {
      await page.reload();
      await ready(tab);
      await openTerminal(tab);
    },
    stop: (which) => page.locator('kvorum-terminal .jobs button')[which]().click(),
  };
}

scene('the revision in a text is that of the put, and Keys returns to now', async (stage) => {
  const { tab, page, run, at, hint, done, solve, reload } = await open(stage, 'revisions');
  await run('put fruit apple');
  await tab.says('.goals', /^Done: fruit is writtenNot done/);
  await reload();
  await tab.says('.goals', /^Done: fruit is writtenNot done/);
  const { revision } = JSON.parse(await run('put tree oak -w json')).header;
  await done(new RegExp(`tree at ${revision}\\.`));
  for (const title of ['Change one', 'Delete it']) await at(title).then(solve);
  await at('Read the past');
  await tab.says('[data-step=now]', new RegExp(`At revision ${revision}, fruit was still apple`));
  await run('get nosuch --rev=1');
  await hint(/has not found fruit/);
  await tab.section('Keys');
  await press(tab, 'Filters');
  await page.getByLabel('At revision').fill(String(revision));
  await tab.says('.lessons .over', /Lesson complete/);
  await page.getByRole('button', { name: /^Next/ }).click();
  await at('Start one');
  await run('put later 1');
  await tab.row('later', '1');
});

scene('a watch counts only while it runs, and a reload ends no step', async (stage) => {
  const { learner, tab, page, run, at, hint, done, solve, reload } = await open(stage, 'watch');
  await page.setViewportSize({ width: 390, height: 740 });
  await run('put weather sun');
  await hint(/No watch has seen that put/);
  await inSight(tab, '.near-miss', 1);
  await solve();
  await done(/reported the change at revision 3\./);
  const { height } = await page.locator('kvorum-terminal .log').boundingBox();
  assert.ok(height > 60, `a watch leaves ${height} px for the output`);
  await at('Take its member');
  await reload();
  await hint(/No watch runs/);
  assert.deepEqual(await learner.commands(), ['watch weather']);
  await solve();
  await at('Change the key again');
  await reload();
  await run('put weather fog');
  await hint(/No watch has seen that put/);
  await page.setViewportSize({ width: 1280, height: 800 });
  await tab.section('Keys');
  await press(tab, 'Events');
  await tab.put('weather', 'rain');
  await at('Bring the member back');
  await inSight(tab, '.keys .foot .primary', 1);
  await reload();
  await tab.says('.goals', /^Not done: All members run/);
  await solve();
  await tab.says('.lessons .over', /Lesson complete/);
});

scene('a transaction counts for the key that it has compared', async (stage) => {
  const { tab, page, run, at, hint, done, solve } = await open(stage, 'compare');
  await at('Lose a write').then(solve);
  await at('Compare first');
  await run('txn', '', 'put counter 2', '', '');
  await hint(/has not both compared counter and put it/);
  await tab.put('other', '1');
  await showTree(tab);
  await press(tab, 'Transaction');
  await page.getByLabel('If: property').selectOption('value');
  const fields = { 'If: key': 'counter', 'If: value': '2', 'Then: key': 'counter' };
  for (const [label, text] of Object.entries(fields)) await page.getByLabel(label).fill(text);
  await page.getByLabel('Then: value').fill('99');
  await at('Compare first');
  await press(tab, 'Run it');
  await at('Do it again');
  await run('txn', 'value("other") = "7"', '', 'put counter 3', '', '');
  await hint(/another transaction/);
  await press(tab, 'Run it');
  await done(/The value is 99, so the comparison was false/);
});

scene('a lease has to end, and a lock has to be held, awaited and handed over', async (stage) => {
  const { learner, run, at, hint, done, solve, reload, stop } = await open(stage, 'lease');
  await run('lease grant 600');
  await at('Attach a key');
  await run(...(await learner.commands()));
  await at('Wait');
  await run('del owner');
  await hint(/its lease lives on/);
  await learner.startAgain();
  await run('lease grant 8');
  await run(...(await learner.commands()));
  await done(/The lease is expired/);
  await run('lease grant 20');
  await hint(/A lease alone is no lock/);
  await solve();
  await at('Ask for it again').then(solve);
  await at('Hand it over');
  await stop('last');
  await hint(/No client waits/);
  await reload();
  await hint(/No client runs/);
  await solve();
  await done(/the lock is now door\/\w+\./);
});

scene('only a stale read counts, and a reload says what it has undone', async (stage) => {
  const { learner, tab, page, run, at, hint, solve, reload } = await open(stage, 'reads');
  for (const title of ['Put something', 'Leave one', 'Write again']) {
    await at(title);
    if (title === 'Write again') await learner.startAgain();
    await solve();
  }
  await at('Read one member');
  await reload();
  await tab.says('.begun-again', /mended all links .* this step begins again/);
  await run('put news new', 'get news --consistency=s');
  await hint(/That answer was up to date/);
  await run(...(await learner.commands()));
  await at('Mend the links');
  assert.equal(await page.locator('.begun-again').count(), 0);
});

scene(
  'a lesson runs only on its own kind of cluster, and the Lab says that it begins again',
  async (stage) => {
    const { tab, page } = await Learner.open(stage, 'lab&lesson=slowly');
    const site = page.url().replace(/\?.*/, '');
    await page.reload();
    await tab.says('.begun-again', /started a new cluster/);
    await page.goto(`${site}?lesson=odd`);
    await page.locator('main.lab .goals').waitFor();
    await page.goto(`${site}?lab&lesson=watch`);
    await page.locator('.workspace .goals').waitFor();
    assert.match(page.url(), /~practice/);
  },
);

scene('a lesson inherits no command and no picked member from the last one', async (stage) => {
  const { learner, tab, page, run, at, hint, done } = await open(stage, 'purpose');
  await run('watch weather', 'lock door', 'vi /etc/kubernetes/manifests/etcd.yaml');
  await learner.member('1');
  await tab.section('Learn');
  await press(tab, 'Watch and resume');
  await at('Start one');
  const left = '.jobs button, kvorum-manifest, [data-node][aria-pressed=true]';
  await until('the last lesson to be gone', async () => (await page.locator(left).count()) === 0);
  assert.equal(await run('get door/ --prefix'), '');
  await run('put weather fog');
  await hint(/No watch has seen that put/);

  // A watch at one particular member counts, too.
  const { revision } = JSON.parse(await run('put weather sun -w json')).header;
  await run(`watch weather --endpoints=member://2 --rev=${revision}`);
  await done(new RegExp(`reported the change at revision ${revision}\\.`));
});

scene('a lesson about three members does not go on with two', async (stage) => {
  const { learner, tab, run, at, hint, done, solve } = await open(stage, 'members');
  await solve();
  await at('Remove it first').then(solve);
  await at('Add a learner');
  for (const title of ['Kill the leader', 'Lose the majority', 'A put and its quorum']) {
    await tab.section('Learn');
    await press(tab, title);
    await learner.guess();
    await hint(/needs three members/);
  }
  await run('put colour red');
  await tab.says('.goals', /^Not done: colour is written/);
  await learner.startAgain();
  await solve();
  await done(/two of three/);
  assert.equal((await learner.members()).length, 3);
});

scene('the revision to compact is that of the last put', async (stage) => {
  const { tab, run, at, done, solve } = await open(stage, 'compaction');
  await run('put diary monday', 'put diary tuesday');
  await tab.says('[data-step=now] h3', /^Compact it/);
  const { revision } = JSON.parse(await run('put diary wednesday -w json')).header;
  await at('Compact it');
  await tab.says('[data-step=now] > p', new RegExp(`up to revision ${revision},`));
  await solve();
  await done(/diary is still wednesday/);
});

scene('a put that fails while a member is cut off gets a hint', async (stage) => {
  const { run, at, hint, solve } = await open(stage, 'reads');
  await solve();
  await at('Leave one').then(solve);
  await at('Write again');
  // This put fails whichever member gets it.
  await run('put news new --lease=1');
  await hint(/That put has failed/);
});
