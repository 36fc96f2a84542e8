// A full storage quota in Firefox, which reports it with another exception than Chromium.

import assert from 'node:assert/strict';

import { scene } from '../../lib/scene.mjs';
import { until } from '../../lib/until.mjs';

const VALUE = 'x'.repeat(1024 * 1024);
const FILL_TIMEOUT_MS = 180_000;

/** The quota of all sites together, in KiB. One site gets a fifth of it. */
const QUOTA = `--pref=dom.quotaManager.temporaryStorage.fixedLimit=${1024 * 1024}`;

scene('a full quota raises NOSPACE, and writes succeed again after a compaction', async (stage) => {
  const hub = await stage.hub();
  const { etcdctl } = hub;
  const tab = await (await stage.browser(hub, [QUOTA])).open('/');
  await tab.leader();
  // The first alarms end after seconds, because a member in a browser cannot measure its disk and
  // has to try again. So the puts go on until the page has shown one.
  let [stored, refusal] = [0, ''];
  const putUntilAlarm = async () => {
    const { code, err } = await etcdctl.try(['put', `large/${stored}`], VALUE);
    if (code === 0) stored += 1;
    // One member's disk may fill before the others', which raises no alarm yet.
    else if (!err.includes("this member's disk is full")) refusal = err;
    return refusal && tab.noticeSays(/NOSPACE/, 0);
  };
  await until('the page to show the alarm', putUntilAlarm, FILL_TIMEOUT_MS);
  assert.match(refusal, /etcdserver: mvcc: database space exceeded/);
  console.log(`# ${stored} MiB were put`);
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
