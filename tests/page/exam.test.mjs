// The lessons that change the cluster as an operator would: the exam's restore, and new members.

import assert from 'node:assert/strict';

import { operate } from './lib/health.mjs';
import { openLessonTab } from './lib/learner.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { openTerminal } from './lib/terminal.mjs';

const PKI = '/etc/kubernetes/pki/etcd';

async function openLesson(stage, query) {
  const tab = await openLessonTab(stage, query);
  const press = (name) => tab.page.getByRole('button', { name, exact: true }).last().click();
  const done = (title) => tab.says('[data-step=done] h3', new RegExp(title));
  return { tab, press, done };
}

scene("the exam's task is done to its end, after the usual mistakes", async (stage) => {
  const { tab, press, done } = await openLesson(stage, 'lesson=backup');
  await tab.leader();
  const run = await openTerminal(tab);
  await run('export ETCDCTL_API=3', 'etcdctl put exam passed');
  await done('Have something to lose');
  const save = (flags) =>
    run(`sudo etcdctl --endpoints=https://127.0.0.1:2379 ${flags} snapshot save /opt/a.db`);
  const client = `--cert=${PKI}/server.crt --key=${PKI}/server.key`;
  assert.match(await save(''), /context deadline exceeded[^]*Hint: --cacert/);
  assert.match(await save(`--cacert=ca.crt ${client}`), /open ca\.crt: no such file or directory/);
  assert.match(
    await run('cat /etc/kubernetes/manifests/etcd.yaml'),
    /trusted-ca-file=.*etcd\/ca\.crt/,
  );
  assert.match(await save(`--cacert=${PKI}/ca.crt ${client}`), /Snapshot saved at \/opt\/a\.db/);
  await done('Save it');
  await run('del exam');
  await press('No');
  const inPlace = await run('etcdctl snapshot restore /opt/a.db --data-dir /var/lib/etcd');
  assert.match(inPlace, /only etcdutl has this command[^]*not empty/);
  assert.match(
    await run('etcdutl --data-dir /var/lib/new/ snapshot restore /opt/a.db'),
    /Hint: edit its manifest/,
  );
  await done('Restore the file');
  assert.equal(await run('get exam'), '');

  const editor = tab.page.locator('.lessons kvorum-manifest');
  await tab.says('.lessons kvorum-manifest', /etcd\.yaml/);
  const manifest = await run('cat /etc/kubernetes/manifests/etcd.yaml');
  const edit = async (within, old) => {
    await within
      .getByRole('textbox')
      .fill(manifest.replace(`${old}/var/lib/etcd\n`, `${old}/var/lib/new\n`));
    await within.getByRole('button').click();
  };
  await edit(editor, '--data-dir=');
  await tab.says('.lessons [role=alert]', /a path inside the container/);
  await run('vi /etc/kubernetes/manifests/etcd.yaml');
  await edit(tab.page.locator('kvorum-terminal kvorum-manifest'), ' path: ');
  await tab.says('.lessons .over', /Lesson complete/);
  assert.equal(await run('get exam'), 'exam\npassed\n');
  await tab.section('Learn');
  await tab.page.getByRole('button', { name: 'Backup and restore' }).click();
  await tab.says('[data-step=now] h3', /Save it/);
});

scene('a member is removed, added and promoted in its lesson', async (stage) => {
  const { tab, press, done } = await openLesson(stage, 'lesson=members');
  const leader = await tab.leader();
  const lost = leader === '3' ? '2' : '3';
  await tab.put('key', 'kept');
  await tab.section('Health');
  await tab.says('[data-field=majority]', /^3 of 3 voters/);
  await tab.section('Cluster');
  await tab.page.locator(`[data-node="${lost}"]`).click();
  await press('Crash');
  await press('Remove first');
  await tab.section('Health');
  await operate(tab, `Remove ${lost}`, /Then 2 of 2 voters/);
  await done('Remove it first');
  await press('Add a member');
  await press('No');
  await operate(tab, `Promote ${lost}`, /Then 3 of 3 voters/);
  await tab.says('.lessons .over', /Lesson complete/);

  // A fourth member stays a member of this browser.
  await press('Add a member');
  await tab.says('[data-health="4"]', /learner/);
  await tab.says('[data-node="4"]', /learner/);
  await tab.page.reload();
  await tab.leader({ running: 4 });
  await tab.row('key', 'kept');
  await tab.says('.lessons .over', /Lesson complete/);
});

scene('four members of the Lab survive no more failures than three, and five do', async (stage) => {
  const { tab, press, done } = await openLesson(stage, 'lab&lesson=odd');
  for (let faster = 0; faster < 4; faster += 1) await press('Faster');
  const crash = async (role) => {
    await tab.page.locator(`[data-node][data-role=${role}]`).first().click();
    await press('Crash');
  };
  for (const [size, answer, first, second] of [
    ['4', 'No', 'Take four', 'Lose two'],
    ['5', 'Yes', 'Take five', 'Lose two again'],
  ]) {
    await tab.page.locator('#size').selectOption(size);
    await done(first);
    await press(answer);
    await crash('leader');
    await crash('follower');
    await done(second);
  }
});

scene("the Lab's menus follow an undo, and a new start within the same frame", async (stage) => {
  const { tab, press } = await openLesson(stage, 'lab&lesson=minority');
  const shows = (menu, value) => until(value, async () => (await menu.inputValue()) === value);
  const size = tab.page.locator('#size');
  await size.evaluate((menu) => {
    menu.value = '2';
    menu.dispatchEvent(new Event('change', { bubbles: true }));
    [...document.querySelectorAll('button')]
      .find((it) => /step again/.test(it.textContent))
      .click();
  });
  await shows(size, '3');
  await tab.page.locator('[data-node="1"]').click();
  const clock = tab.page.getByLabel('Clock');
  const [changed] = await clock.selectOption({ index: 2 });
  await press('Slower');
  await clock.selectOption('100');
  await press('Undo');
  await shows(clock, changed);
});
