// The lessons on Kubernetes, and the model that they run.

import assert from 'node:assert/strict';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { PRACTICE, PREPARED_MS, ready } from './lib/learner.mjs';
import { press } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';

const SLOW = { timeout: 300_000 };

/** Picks a member in the drawing, and presses one of its buttons. */
async function operate({ page }, member, name) {
  const node = page.locator(`[data-node="${member}"]`);
  if ((await node.getAttribute('aria-pressed')) !== 'true') await node.click();
  await page.locator('.live').getByRole('button', { name, exact: true }).click();
}

async function openLesson(stage, name, { isStatic = false } = {}) {
  const hub = isStatic
    ? stage.ends(await FileServer.start(need('KVORUM_SITE')))
    : await stage.hub();
  const browser = await stage.browser(hub);
  const tab = await browser.open(name ? `${PRACTICE}&lesson=${name}` : PRACTICE);
  await browser.saves(stage.dir);
  await tab.leader();
  if (name) await ready(tab);
  const run = await openTerminal(tab);
  const { page } = tab;
  const at = (title) => tab.says('[data-step=now] h3', new RegExp(`^${title}`), PREPARED_MS);
  /** Runs the commands of the current step, and returns all that they print. */
  const tryAll = async (only = /./) => {
    const buttons = page.locator('[data-step=now] .commands .unseen');
    await buttons.first().waitFor({ state: 'attached' });
    const lines = (await buttons.allTextContents()).map((line) => line.trim());
    return run(...lines.filter((line) => only.test(line)));
  };
  const guess = (answer) =>
    page.locator('.guess').getByRole('button', { name: answer, exact: true }).click();
  const pods = (count) =>
    until(
      `${count} pods`,
      async () => (await page.locator('[data-pod][data-state=running]').count()) === count,
    );
  const startFrom = async (directory) => {
    const editor = page.locator('.lessons kvorum-manifest textarea');
    const manifest = await until('the manifest', () => editor.inputValue());
    await editor.fill(manifest.replace(/ path: \/var\/lib\/etcd.*/, ` path: ${directory}`));
    await press(tab, 'Save the manifest');
    await run('pwd');
  };
  const complete = () => tab.says('.lessons .over', /Lesson complete/);
  return { browser, tab, run, at, tryAll, guess, pods, startFrom, complete };
}

scene(
  'a Deployment becomes keys and pods, and they serve on without a majority',
  async (stage) => {
    const { tab, run, at, tryAll, guess, pods, complete } = await openLesson(stage, 'kubernetes');
    await guess('1');
    assert.equal(await tryAll(), 'deployment.apps/hello created\n');
    await at('Find its keys');
    // The status follows the pods, by way of two controllers.
    await until('the status', async () => /hello +3\/3/.test(await run('kubectl get deployments')));
    assert.match(await tryAll(), /\/registry\/pods\/default\/hello-[^]*k8s[^]*readyReplicas: 3/);
    await guess('A new pod is made');
    await tab.page.reload();
    await pods(3);
    await at('Take a pod away');
    await ready(tab);
    await openTerminal(tab);
    await tryAll();
    await at('See who leads');
    assert.match(await tryAll(), /kube-scheduler +tab-/);
    await at('Crash etcd');
    await operate(tab, await tab.leader(), 'Crash');
    await guess('Yes');
    assert.equal(await tryAll(), 'deployment.apps/hello scaled\n');
    await complete();
    await pods(5);

    await press(tab, 'Next: Kubernetes without a majority');
    await at('Have something running');
    await tryAll();
    await at('Lose the majority');
    await tab.leader();
    for (const member of ['1', '2']) await operate(tab, member, 'Crash');
    await guess('No');
    assert.match(await tryAll(), /^Unable to connect to the server: stream error/);
    await guess('Yes');
    assert.match(await tryAll(), /^Hello from the pod shop-/);
    await at('Find the cause');
    await tab.says('[data-part=manager]', /leaderelection lost/);
    assert.match(await tryAll(/kubectl/), /\[-\]etcd-readiness failed/);
    await operate(tab, '1', 'Restart');
    await at('Mend it');
    assert.match(await tryAll(), /shop-\S+ +1\/1 +Running/);
    await complete();

    await press(tab, 'All lessons');
    await pods(0);
    assert.match(await run('kubectl create ns a'), /needs an API server/);
  },
  SLOW,
);

scene(
  "the exam's restore brings a Deployment back, also without a hub and after a crash",
  async (stage) => {
    const lesson = await openLesson(stage, 'kubernetes-restore', { isStatic: true });
    for (const button of ['Crash', 'Restart']) await operate(lesson.tab, '1', button);
    await lesson.tab.leader();
    for (const step of ['Have something', 'Save a backup', 'Lose it', 'Restore the file']) {
      await lesson.at(step);
      await lesson.tryAll();
    }
    await lesson.startFrom('/var/lib/etcd-from-backup');
    await lesson.at('Ask kubectl');
    await press(lesson.tab, 'Restart the API server');
    assert.match(await lesson.tryAll(), /\nexam /);
    await lesson.complete();
  },
  SLOW,
);

scene(
  'after a plain restore kubectl contradicts itself, and after one with a bump it does not',
  async (stage) => {
    const lesson = await openLesson(stage, 'kubernetes-revisions');
    const { at, tryAll, startFrom } = lesson;
    for (const step of ['Have a Deployment', 'Save a backup', 'Move on', 'Restore it']) {
      await at(step);
      await tryAll();
    }
    await startFrom('/var/lib/etcd-plain');
    await lesson.tab.says('[data-part=api][data-state=contradicts]', /^cache (\d+ )?≠ etcd/);
    await lesson.guess('late');
    assert.match(await tryAll(), /^NAME.*\nlate .*\n$/);
    await at('Ask for one');
    assert.match(await tryAll(), /"late" not found\n[^]*\nearly [^]*\nearly /);
    await at('Do it right');
    await press(lesson.tab, 'Save the manifest');
    await lesson.tab.says('.lessons [role=alert]', /has run on \/var\/lib\/etcd-plain already/);
    await tryAll();
    await startFrom('/var/lib/etcd-bumped');
    await at('List them again');
    assert.match(await tryAll(), /^NAME.*\nearly .*\n$/);
    await lesson.complete();
  },
  SLOW,
);

scene('kubectl leaves a leader that is cut off', async (stage) => {
  const { tab, run } = await openLesson(stage, 'kubernetes');
  await tab.says('[data-part=manager]', /leads/);
  const leader = await tab.leader();
  const name = new RegExp(`^Link between (${leader} and|. and ${leader})`);
  for (const link of await tab.page.getByRole('button', { name }).all()) {
    await link.press('Enter');
    await press(tab, 'Cut');
  }
  await until('kubectl', async () => /default/.test(await run('kubectl get ns default')), 60_000);
});

scene('the model goes on in another tab, whose terminal is closed', async (stage) => {
  const { browser, tab, run } = await openLesson(stage, 'kubernetes');
  await tab.says('[data-part=manager]', /leads/);
  const other = await browser.open('/?lesson=kubernetes');
  await other.says('[data-part=manager]', /waits for the Lease/);
  await tab.show();
  const pod =
    '{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: b, image: c}]}}';
  assert.equal(await run('cat <<EOF | kubectl apply -f -', pod, 'EOF'), 'pod/a created\n');
  await run('kubectl create deployment web --image=nginx --replicas=2');
  await press(tab, 'All lessons');
  await other.show();
  await other.says('[data-part=scheduler]', /leads/);
  await other.says('.kubernetes .nodes', /(, running[^]*){3}/);
});

scene("the model leaves a real Kubernetes' data alone", async (stage) => {
  const { tab, run } = await openLesson(stage);
  const role = { apiVersion: 'rbac.authorization.k8s.io/v1', kind: 'ClusterRole', metadata: {} };
  await run(`put /registry/clusterroles/admin '${JSON.stringify(role)}'`);
  await tab.section('Learn');
  await press(tab, 'Kubernetes is keys and watches');
  await tab.says('[data-part=failure]', /the data of a real Kubernetes/);
  assert.match(await run('kubectl create ns a'), /^error: this cluster has the data of a real/);
  assert.equal(await run('get / --prefix --keys-only'), '/registry/clusterroles/admin\n\n');
});
