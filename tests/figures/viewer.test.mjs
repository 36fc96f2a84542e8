// The time and the memory that a page takes to look into a backup of 2 GB with a million keys.

import { execFile } from 'node:child_process';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { drop } from '../lib/drop.mjs';
import { need } from '../lib/env.mjs';
import { ctl } from '../lib/etcdctl.mjs';
import { FileServer } from '../lib/files.mjs';
import { scene } from '../lib/scene.mjs';
import { peak } from './memory.mjs';

const KEYS = 1_000_000;
const WITHIN_MS = 1_800_000;

/** Writes the backup, unless KVORUM_BACKUP names one from an earlier run. */
async function backup(stage) {
  if (process.env.KVORUM_BACKUP) return process.env.KVORUM_BACKUP;
  const [server] = await stage.servers(['a'], { start: [], shortTimeouts: true });
  server.flags = ['--quota-backend-bytes', '8000000000'];
  await server.start();
  const fill = `bench txn-put --total ${KEYS / 100} --txn-ops 100 --key-size 48 --val-size 1700 --sequential-keys --key-space-size ${KEYS}`;
  await promisify(execFile)(need('KVORUM_BIN'), [
    ...fill.split(' '),
    '--endpoints',
    new URL(server.url).host,
  ]);
  const file = join(stage.dir, 'backup.db');
  await ctl(server, 'snapshot', 'save', file);
  await server.kill();
  return file;
}

scene(
  'a backup is looked into',
  async (stage) => {
    const file = await backup(stage);
    const browser = await stage.browser(
      stage.ends(await FileServer.start(need('KVORUM_BUNDLED_SITE'))),
    );
    const tab = await browser.open('/');
    await tab.leader();
    const [before, begun] = [await peak(browser), performance.now()];
    const seconds = () => ((performance.now() - begun) / 1000).toFixed(1);
    await drop(tab, file);
    await tab.says('[data-notice=opened-backup]', /%\), .* left/);
    await tab.says('[data-notice=opened-backup]', /1,000,000 keys/, WITHIN_MS);
    const opened = seconds();
    await tab.says('[data-field=count]', /^1,000,000 keys$/);
    const listed = seconds();
    await tab.section('Space');
    await tab.says('[data-field=usage]', /in 1,000,000 keys/);
    console.log('| backup MB | first keys s | all keys s | Space s | peak MiB before | peak MiB |');
    console.log(`|${' ---: |'.repeat(6)}`);
    const cells = [
      Math.round((await stat(file)).size / 1e6),
      opened,
      listed,
      seconds(),
      before,
      await peak(browser),
    ];
    console.log(`| ${cells.join(' | ')} |`);
  },
  { timeout: WITHIN_MS },
);
