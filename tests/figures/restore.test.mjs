// The time and the memory of a restore in a page with three members. `cargo xtask figures restore`
// runs this, on Linux; it asserts nothing about times.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { stat } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { need } from '../lib/env.mjs';
import { ctl } from '../lib/etcdctl.mjs';
import { filter } from '../lib/keys.mjs';
import { scene } from '../lib/scene.mjs';
import { peak } from './memory.mjs';

const KEYS = Number(process.env.BENCH_KEYS ?? 220_000);
const WITHIN_MS = 600_000;

scene(
  'a restore in a page',
  async (stage) => {
    const [server] = await stage.servers(['a'], { shortTimeouts: true });
    const fill = `bench txn-put --total ${KEYS / 100} --txn-ops 100 --val-size 1000 --sequential-keys --key-space-size ${KEYS}`;
    await promisify(execFile)(need('KVORUM_BIN'), [
      ...fill.split(' '),
      '--endpoints',
      new URL(server.url).host,
    ]);
    const file = join(stage.dir, 'backup.db');
    await ctl(server, 'snapshot', 'save', file);
    await server.kill();

    const hub = await stage.hub();
    const browser = await stage.browser(hub);
    const tab = await browser.open('/');
    await tab.leader();
    // With a prefix, the page lists none of the restored keys.
    await tab.section('Keys');
    await filter(tab, 'prefix', 'none');
    const [before, begun] = [await peak(browser), performance.now()];
    // Playwright would send the whole file through its connection.
    const cdp = await tab.page.context().newCDPSession(tab.page);
    const { result } = await cdp.send('Runtime.evaluate', {
      expression: 'document.querySelector("[data-deed=restore] input")',
    });
    await cdp.send('DOM.setFileInputFiles', { files: [file], objectId: result.objectId });
    await tab.says('[data-deed=restore] [role=status]', /%\), .* left/);
    await tab.says('[data-field=prepared]', new RegExp(`It has ${KEYS} keys`), WITHIN_MS);
    const prepared = performance.now();
    await tab.page.getByRole('button', { name: 'Restore it' }).click();
    await tab.page.locator('dialog').waitFor({ state: 'hidden' });
    await tab.leader();
    assert.ok(await hub.etcdctl.value('00000007'));
    const seconds = [prepared - begun, performance.now() - prepared].map((ms) =>
      (ms / 1000).toFixed(1),
    );
    console.log(
      '| backup MB | preparing s | without a cluster s | peak MiB before | peak MiB |\n| ---: | ---: | ---: | ---: | ---: |',
    );
    console.log(
      `| ${Math.round((await stat(file)).size / 1e6)} | ${seconds.join(' | ')} | ${before} | ${await peak(browser)} |`,
    );
  },
  { timeout: WITHIN_MS },
);
