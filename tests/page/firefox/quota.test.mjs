// A full storage quota in Firefox, which reports it with another exception than Chromium.

import assert from 'node:assert/strict';

import { scene } from '../../lib/scene.mjs';
import { until } from '../../lib/until.mjs';

const VALUE = 'x'.repeat(1024 * 1024);

/** The quota of all sites together, in KiB. One site gets a fifth of it. */
const QUOTA = `--pref=dom.quotaManager.temporaryStorage.fixedLimit=${1024 * 1024}`;

scene('a full quota raises NOSPACE, and writes succeed again after a compaction', async (stage) => {
  const hub = await stage.hub();
  const { etcdctl } = hub;
  const tab = await (await stage.browser(hub, [QUOTA])).open('/');
  await tab.leader();
  let refusal = '';
  for (let n = 0; !refusal && n < 1024; n += 1) {
    const { code, err } = await etcdctl.try(['put', `large/${n}`], VALUE);
    // One member's disk may fill before the others', which raises no alarm yet.
    if (code !== 0 && !err.includes("this member's disk is full")) refusal = err;
  }
  assert.match(refusal, /etcdserver: mvcc: database space exceeded/);
  await tab.noticeSays(/NOSPACE/);
  assert.equal(await etcdctl.value('large/0'), VALUE);

  await etcdctl.run('del', '--prefix', 'large/');
  const { header } = JSON.parse(await etcdctl.run('get', 'large', '-w', 'json'));
  await etcdctl.run('compact', String(header.revision));
  await until(
    'a put to succeed',
    async () => {
      await etcdctl.try(['alarm', 'disarm']);
      return (await etcdctl.try(['put', 'small', 'x'])).code === 0;
    },
    60_000,
  );
});
