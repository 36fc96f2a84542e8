// The editor keeps saying that a put has failed, also when its cause has passed.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';

const MEMBERS = ['1', '2', '3'];

scene(
  'a put that found no member is still shown as failed once there is a leader',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open();
    await tab.leader();
    for (const name of MEMBERS) await tab.press(name, 'Stop');
    for (const name of MEMBERS) await tab.member(name, { role: 'stopped' });
    await tab.put('k', 'lost');
    await tab.putSays(/no member of cluster/);

    for (const name of MEMBERS) await tab.press(name, 'Restart');
    await tab.putSays(/^Put “k”: failed while the cluster was unavailable\.$/);
    assert.equal(await hub.etcdctl.run('get', 'k'), '');
  },
);
