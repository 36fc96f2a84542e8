// Uses each wasm module of the site.

import assert from 'node:assert/strict';
import { readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { test } from 'node:test';

import { press } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';
import { archived } from '../lib/archive.mjs';
import { EARLY, earlyKeys, keysAt, unpack } from '../lib/early.mjs';
import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { IN_FIREFOX, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const LEADER = '[data-node][data-role=leader]';
const POD = JSON.stringify({
  apiVersion: 'v1',
  kind: 'Pod',
  metadata: { name: 'front', namespace: 'default' },
});

const covered = [];

/** A scene that fails unless these modules work. */
function uses(modules, name, play) {
  covered.push(...modules);
  scene(`${modules.join(', ')}: ${name}`, play);
}

uses(
  ['web', 'worker', 'terminal', 'console', 'sidecar'],
  'a key outlasts its leader, kubectl reads it, and it is measured and archived',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open('/');
    await tab.leader();
    await tab.put('/registry/pods/default/front', POD);
    await tab.rowOf('/registry/pods/default/front').waitFor();
    await tab.section('Cluster');
    await tab.page.locator(LEADER).click();
    await press(tab, 'Crash');
    await tab.leader({ running: 2 });

    const run = await openTerminal(tab);
    assert.match(await run('kubectl get pods'), /^NAME .*\nfront /);
    assert.match(await run('kubectl get pod front -o yaml'), /^kind: Pod$/m);
    assert.equal(await run('etcdctl del /registry/pods/default/front'), '1\n');
    assert.equal(await run('kubectl deleted -o name'), 'pod/front\n');
    assert.match(await run('kubectl recover pod front'), /^ {2}name: front$/m);
    assert.equal(await run('etcdctl put a b', 'etcdctl get a'), 'OK\na\nb\n');

    await tab.section('Health');
    await tab.says('[data-field=majority]', /^2 of 3 voters answer/);
    await tab.section('Space');
    await tab.says('[data-field=usage]', /^Revision 4 has .* in 1 key/);

    // Firefox has no picker of folders.
    if (IN_FIREFOX) return;
    // Playwright cannot operate the picker of folders.
    await tab.page.evaluate(() => {
      self.showDirectoryPicker = async () =>
        (await navigator.storage.getDirectory()).getDirectoryHandle('picked', { create: true });
    });
    await tab.section('Data');
    await press(tab, 'Choose a folder');
    await archived(hub);
  },
);

uses(['tabs', 'control_plane'], 'a lesson on Kubernetes runs pods without a hub', async (stage) => {
  const server = stage.ends(await FileServer.start(need('KVORUM_SITE')));
  const tab = await (await stage.browser(server)).open('/?lesson=kubernetes');
  // Without a hub, the members have only the relay of tabs to elect a leader.
  await tab.leader();
  const run = await openTerminal(tab);
  await tab.says('[data-step=now] h3', /./);
  const create = 'kubectl create deployment hello --image=nginx --replicas=3';
  assert.equal(await run(create), 'deployment.apps/hello created\n');
  const pods = tab.page.locator('[data-pod][data-state=running]');
  await until('three pods', async () => (await pods.count()) === 3);
  assert.match(await run('kubectl get pods'), /^hello-\S+ +1\/1 +Running/m);
});

uses(['lab'], 'a simulated cluster replaces its leader, and takes a put', async (stage) => {
  const tab = await (await stage.browser(await stage.hub())).open('/?lab');
  const leader = tab.page.locator(LEADER);
  const first = await leader.getAttribute('data-node');
  await leader.click();
  await press(tab, 'Crash');
  await until('another leader', async () => (await leader.getAttribute('data-node')) !== first);
  await tab.page.getByLabel('Key', { exact: true }).fill('colour');
  await press(tab, 'Put');
  await tab.says('.story', /colour/);
});

uses(['convert'], 'members open the data of an early version', async (stage) => {
  const hub = await stage.hub();
  for (const name of EARLY.kept) unpack(name, join(stage.dir, `node-${name}`));
  stage.nodes(hub, EARLY.kept, { members: EARLY.members });
  assert.deepEqual(await until('the cluster to serve', () => keysAt(hub.url)), earlyKeys());
});

test('each module has a scene', () => {
  const modules = readdirSync(need('KVORUM_SITE'), { recursive: true })
    .filter((path) => path.endsWith('.wasm'))
    .map((path) => basename(path).replace(/^kvorum_|_bg\.wasm$/g, ''));
  assert.deepEqual(covered.toSorted(), modules.sort());
});
