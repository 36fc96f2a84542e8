// The objects of Kubernetes in Keys and in the terminal, of a cluster and of a backup.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { filter } from '../lib/keys.mjs';
import { scene } from '../lib/scene.mjs';
import { downloads, press, serverWithPage } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';

const NAMESPACE = '/registry/namespaces/shop';
const SETTINGS = '/registry/configmaps/shop/settings';
const object = (kind, metadata, more) =>
  JSON.stringify({ apiVersion: 'v1', kind, metadata: { uid: 'u', ...metadata }, ...more });

async function fill(etcdctl) {
  const settings = object(
    'ConfigMap',
    { name: 'settings', namespace: 'shop' },
    { data: { a: 'no' } },
  );
  await etcdctl.run('put', NAMESPACE, object('Namespace', { name: 'shop' }));
  await etcdctl.run('put', SETTINGS, settings);
  await etcdctl.run('put', '/registry/secrets/shop/key', 'k8s:enc:aescbc:v1:first:x');
}

scene('an object is shown as by kubectl, and saved for kubectl apply', async (stage) => {
  const { tab } = await serverWithPage(stage, fill);
  const download = await downloads(tab);
  await tab.edit(SETTINGS);
  await tab.says('.object', /^apiVersion: v1\ndata:\n {2}a: "no"\n[^]*resourceVersion: "3"/);
  assert.equal(await tab.page.locator('#value').isVisible(), false);
  await press(tab, 'YAML to apply');
  assert.match(
    await download(),
    /kind: ConfigMap\nmetadata:\n {2}name: settings\n {2}\w+: shop\n$/,
  );

  await tab.edit(NAMESPACE);
  await tab.says('.object', /kind: Namespace/);
  await press(tab, 'YAML to apply');
  assert.match(await download(), /name: shop\n---\n[^]*name: settings/);
  await tab.says('.foot', /shop\/key is encrypted by the provider aescbc v1 with the key "first"/);
  await tab.edit('/registry/secrets/shop/key');
  await tab.says('.object', /is encrypted by the provider aescbc/);
});

scene('kubectl in the terminal reads the cluster, or the backup that is open', async (stage) => {
  const { etcdctl, tab } = await serverWithPage(stage, fill);
  const file = join(stage.dir, 'old.db');
  await etcdctl.run('del', SETTINGS);
  await etcdctl.run('snapshot', 'save', file);
  await etcdctl.run('del', NAMESPACE);
  const download = await downloads(tab);
  const run = await openTerminal(tab);
  assert.equal(await run('k deleted -o name'), 'configmap/settings\nnamespace/shop\n');
  assert.match(await run('kubectl delete ns shop'), /^Error: delete needs an API server/);

  await tab.page.getByLabel('File to look inside').setInputFiles(file);
  await tab.edit(NAMESPACE);
  const notice = 'Reading the backup old.db.\n';
  assert.equal(await run('kubectl get ns -o name'), `${notice}namespace/shop\n`);
  assert.equal(await run('kubectl deleted -o name'), `${notice}configmap/settings\n`);
  assert.match(
    await run('kubectl recover cm settings -n shop'),
    /revision 4\napiVersion: v1\ndata:/,
  );
  await filter(tab, 'revision', '3');
  await tab.says('[data-field=past]', /value at revision 3/);
  await press(tab, 'YAML to apply');
  assert.match(await download(), /name: shop\n---\n[^]*name: settings/);
});
