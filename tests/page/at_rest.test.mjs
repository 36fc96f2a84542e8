// The page draws nothing that cannot be seen, and still records an election meanwhile.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { press, replay } from './lib/page.mjs';

scene('a hidden drawing asks for no frames, and its election can be replayed', async (stage) => {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open('/');
  await press(tab, 'Put it');
  const leader = await tab.leader();
  const next = leader === '3' ? '2' : '3';
  await tab.section('Learn');
  await tab.page.evaluate(async () => {
    const request = self.requestAnimationFrame;
    for (let frame = 0; frame < 3; frame++) await new Promise(request);
    self.asked = 0;
    self.requestAnimationFrame = (draw) => {
      self.asked += 1;
      return request(draw);
    };
  });
  const members = await ctl(hub, 'member', 'list');
  const [id] = new RegExp(`^\\w+(?=, started, ${next},)`, 'm').exec(members);
  await until('the transfer', () => ctl(hub, 'move-leader', id));
  await tab.page.locator('.replay:not(.first)').waitFor({ state: 'attached' });
  assert.equal(await tab.page.evaluate(() => self.asked), 0);

  await tab.section('Cluster');
  assert.match((await replay(tab)).join(), new RegExp(`Member ${next} has a majority`));
});
