// A restore in a page that cannot succeed, or whose tab is closed, leaves the old cluster.

import assert from 'node:assert/strict';
import { join } from 'node:path';

import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const MIB = 1024 * 1024;
const ALERT = '[data-deed=restore] [role=alert]';

const press = (tab, name) => tab.page.getByRole('button', { name, exact: true }).click();

/** Waits until the origin has no files but those of members. */
const tidied = ({ page }) =>
  until('the files of the restore to go', () =>
    page.evaluate(
      async () =>
        (await Array.fromAsync((await navigator.storage.getDirectory()).keys())).join() ===
        'kvorum',
    ),
  );

/** A cluster in a page with `state: new`, and a backup of it with `state: saved` and 3 MB more. */
async function withBackup(stage, hub) {
  const tab = await (await stage.browser(hub)).open('/');
  await tab.leader();
  for (let n = 0; n < 3; n += 1) {
    // The comparison makes it safe to repeat a put that has timed out.
    const txn = `version("large") = "${n}"\n\nput large ${'x'.repeat(MIB)}\n\n\n`;
    await until('a large put', async () => (await hub.etcdctl.try(['txn'], txn)).code === 0);
  }
  await hub.etcdctl.run('put', 'state', 'saved');
  const file = join(stage.dir, 'backup.db');
  await hub.etcdctl.run('snapshot', 'save', file);
  await hub.etcdctl.run('put', 'state', 'new');
  const choose = async () => tab.page.getByLabel('File to restore').setInputFiles(file);
  const prepare = async () => {
    await choose();
    await tab.says(
      '[data-field=prepared]',
      /^It has 2 keys at revision 5, and 3\.1 MB of history\.$/,
    );
  };
  return { tab, choose, prepare };
}

scene(
  'the old cluster outlives a lack of space, a closed tab and a member that fails',
  async (stage) => {
    const hub = await stage.hub();
    const { tab, choose, prepare } = await withBackup(stage, hub);
    const isOldBack = async () => {
      await tab.leader();
      await tab.row('state', 'new');
      await tidied(tab);
    };

    const [cdp, origin] = [await tab.page.context().newCDPSession(tab.page), hub.url];
    const { usage } = await cdp.send('Storage.getUsageAndQuota', { origin });
    await cdp.send('Storage.overrideQuotaForOrigin', { origin, quotaSize: usage + 5 * MIB });
    await choose();
    await tab.says(ALERT, /space.*old cluster is unchanged/);
    await cdp.send('Storage.overrideQuotaForOrigin', { origin });
    await isOldBack();

    // The tab is closed when the first new store is to take the place of the old files.
    await prepare();
    await tab.page.evaluate(() => {
      const { move } = FileSystemFileHandle.prototype;
      FileSystemFileHandle.prototype.move = function stopsAtSecondStore(...to) {
        if (this.name !== '1') return move.apply(this, to);
        document.title = 'stopped';
        return new Promise(() => {});
      };
    });
    await press(tab, 'Restore it');
    await until('the swap', async () => (await tab.page.title()) === 'stopped');
    await tab.page.reload();
    await isOldBack();

    // The new stores are damaged after they were written.
    await prepare();
    await tab.page.evaluate(async () => {
      let staging = await navigator.storage.getDirectory();
      for (const name of ['kvorum-restore', 'default', 'new'])
        staging = await staging.getDirectoryHandle(name);
      for await (const file of staging.values()) {
        const writer = await file.createWritable();
        await writer.write('no store');
        await writer.close();
      }
    });
    await press(tab, 'Restore it');
    await tab.says('dialog [role=alert]', /the old cluster is back: .*no valid header/);
    await press(tab, 'Cancel');
    await isOldBack();

    await prepare();
    await press(tab, 'Restore it');
    await tab.row('state', 'saved');
    await tidied(tab);
    await tab.page.reload();
    await tab.row('state', 'saved');
  },
  { chromium: 'sets the quota through the protocol of Chromium' },
);

scene('members in memory are restored, too', async (stage) => {
  const refusing = (script) =>
    `delete FileSystemFileHandle.prototype.createSyncAccessHandle;${script}`;
  const hub = await stage.hub({
    site: await stage.site({ 'browser.js': refusing, 'restorer.js': refusing }),
  });
  const { tab, prepare } = await withBackup(stage, hub);
  await tab.noticeSays(/in memory/i);
  await prepare();
  await press(tab, 'Restore it');
  await tab.row('state', 'saved');
  await tab.leader();
  assert.equal(await hub.etcdctl.value('large'), 'x'.repeat(MIB));
});

scene(
  'a restore fails if another page has removed what it had prepared',
  async (stage) => {
    const { tab, prepare } = await withBackup(stage, await stage.hub());
    await prepare();
    await tab.page.evaluate(async () =>
      (await navigator.storage.getDirectory()).removeEntry('kvorum-restore', { recursive: true }),
    );
    await press(tab, 'Restore it');
    await tab.says('dialog [role=alert]', /the old cluster is back: .*choose the backup again/);
    await tab.row('state', 'new');
  },
  { long: true },
);
