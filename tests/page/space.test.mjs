// What fills a cluster or a backup, and files that are dropped on the page.

import assert from 'node:assert/strict';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';

import { hubWithLongTimeouts } from '../lib/election.mjs';
import { drop } from '../lib/drop.mjs';
import { need } from '../lib/env.mjs';
import { ctl } from '../lib/etcdctl.mjs';
import { FileServer } from '../lib/files.mjs';
import { filter } from '../lib/keys.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const USAGE = '[data-field=usage]';
const BANNER = '[data-notice=opened-backup]';
const POD = '/registry/pods/web/front';
const SUMMARY = /^Revision 6 has 1\.1 kB in 3 keys, and 6\.0 kB of old versions \(2\)/;

const press = ({ page }, name) => page.getByRole('button', { name, exact: true }).click();

/** A server with three keys, of which one was written three times. */
async function filled(stage) {
  const [server] = await stage.servers(['a']);
  await until('a put', () => ctl(server, 'put', '/registry/secrets/db/<b>key', 's'.repeat(1000)));
  for (const value of ['a'.repeat(2980), 'b'.repeat(2980), 'newest'])
    await ctl(server, 'put', POD, value);
  await server.etcdctl.feed(
    'k8s\0\n\n\n\x02v1\x12\x04Node\x12\x06\n\x04\n\x02n1',
    'put',
    '/registry/minions/n1',
  );
  return server;
}

async function readSpace(tab) {
  await tab.section('Space');
  await tab.says(USAGE, SUMMARY);
  await tab.says('.tile b', /^\/registry\/pods\/web\/front\n.*<b>key\n.*minions/);
  await press(tab, 'Rewritten keys');
  await tab.says('.lists tbody tr', /^\/registry\/pods\/web\/front 30 B6\.0 kB12$/);
  await press(tab, 'Kinds');
  await tab.says('.lists tbody a', /^pods\nsecrets\nnodes$/);
  await tab.page.getByRole('link', { name: 'pods', exact: true }).click();
  await tab.count('1 key');
  await tab.row(POD, 'newest');
}

scene('Space shows what fills a cluster, and leads to the keys', async (stage) => {
  const server = await filled(stage);
  const tab = await (await stage.browser(server)).open();
  await readSpace(tab);
  await ctl(server, 'compact', '5');
  await tab.section('Space');
  await press(tab, 'Measure');
  await tab.says(USAGE, /0 B of old versions \(0\) since the compaction at 5/);
  await tab.page.locator('.tile > a').first().click();
  await until('the key to be open', async () => /<b>key$/.test(await tab.page.inputValue('#key')));
});

scene('a backup that is dropped on a static page is read where it is', async (stage) => {
  const [server, file] = [await filled(stage), join(stage.dir, 'a backup.db')];
  await ctl(server, 'snapshot', 'save', file);
  const host = stage.ends(await FileServer.start(need('KVORUM_SITE')));
  const tab = await (await stage.browser(host)).open('/');
  await tab.leader();
  await tab.put('own', 'key');
  await tab.row('own', 'key');
  tab.page.on('request', (request) => assert.equal(request.method(), 'GET'));

  const damaged = join(stage.dir, 'damaged.db');
  await writeFile(
    damaged,
    (await readFile(file)).toString('latin1').replace('newest', 'Newest'),
    'latin1',
  );
  await drop(tab, damaged);
  await tab.says(`${BANNER} [role=alert]`, /checksum does not match/);
  await tab.row('own', undefined);

  await drop(tab, file);
  await tab.says(BANNER, /a backup\.db .* 3 keys at revision 6/);
  await tab.row('/registry/minions/n1', 'Node (v1)');
  await tab.edit('/registry/minions/n1');
  await tab.says('.editor .object', /^apiVersion: v1\nkind: Node\nmetadata:\n {2}name: n1/);
  await tab.edit(POD);
  assert.equal(await tab.page.getByRole('button', { name: /^(Put|Delete)$/ }).count(), 0);
  await press(tab, 'History');
  await tab.says('.versions', /newest[^]*bbb[^]*aaa/);
  await filter(tab, 'revision', '2');
  await tab.count('1 key');
  await filter(tab, 'revision', '');
  await readSpace(tab);

  await press(tab, 'Close it');
  await tab.row('own', 'key');
  await tab.section('Space');
  await tab.says(USAGE, /^Revision 2 has 6 B in 1 key/);
});

scene('files that people have are imported after a preview', async (stage) => {
  const server = await filled(stage);
  const hub = await hubWithLongTimeouts(stage);
  const tab = await (await stage.browser(hub)).open('/');
  await tab.leader();
  const save = async (name, content) => {
    await writeFile(join(stage.dir, name), content);
    return join(stage.dir, name);
  };
  const dump = await server.etcdctl.run('get', '--prefix', '/registry/pods', '-w', 'json');
  await drop(tab, await save('keys.txt', Buffer.from(`\ufeff${dump}\r\n`, 'utf16le')));
  await tab.says(
    '[data-field=preview]',
    /read as the output of etcdctl, has 1 key[^]*front = newest/,
  );
  assert.equal(await hub.etcdctl.value(POD), undefined);
  await press(tab, 'Put these keys');
  await tab.says('[data-deed=import] [role=status]', /1 key imported/);
  assert.equal(await hub.etcdctl.value(POD), 'newest');

  const chooser = tab.page.getByLabel('File to import');
  await chooser.setInputFiles(await save('app.yaml', 'db:\r\n  version: 1.10\r\n'));
  await tab.page.getByLabel('Prefix to add').fill('app/');
  await tab.says('[data-field=preview] pre', /^app\/db\/version = 1\.10\n$/);
  await press(tab, 'Put these keys');
  await tab.says('[data-deed=import] [role=alert]', /allow overwriting/);
  await tab.page.getByLabel(/overwriting existing keys/).check();
  await press(tab, 'Put these keys');
  await until('the key', async () => (await hub.etcdctl.value('app/db/version')) === '1.10');

  await ctl(server, 'snapshot', 'save', join(stage.dir, 'backup'));
  await chooser.setInputFiles(join(stage.dir, 'backup'));
  await tab.says('[data-deed=import] [role=alert]', /it is a backup\. Use Look inside, or Restore/);
});
