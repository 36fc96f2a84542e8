// The first steps of a visitor: a put, a crash of the leader, and a command.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';

const STEPS = '.first-steps [role=status]';

scene('a visitor puts a key, crashes the leader, and finds the key again', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/');
  const { page } = tab;
  await tab.leader();
  await tab.says('[data-field=version]', /^\d+\.\d+\.\d+(-dev)?$/);
  await tab.says('.first-screen h2', /^An etcd cluster runs in your browser/);
  await page.getByRole('button', { name: 'Put it' }).click();
  await tab.says(STEPS, /^key1 is on disk on a majority/);
  assert.equal(await hub.etcdctl.value('key1'), 'value1');
  await page.getByRole('button', { name: 'Crash the leader' }).click();
  await tab.says(STEPS, /^New leader after \d+ ms\. key1 is still there: value1\.$/);
  await page.getByRole('button', { name: /^Bring member . back$/ }).click();
  await page.getByRole('link', { name: 'To the lessons' }).click();
  await page.getByRole('button', { name: 'What etcd is for' }).waitFor();
});

scene('a command in the terminal uses the cluster of its page', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open('/?cluster=other');
  await tab.leader();
  const { page } = tab;
  assert.equal(await page.getByRole('button', { name: /^Copy/ }).count(), 0);
  await page.getByRole('button', { name: 'Run put key1 value1' }).click();
  await tab.row('key1', 'value1');
});
