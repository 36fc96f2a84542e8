// The hub comes and goes; the members are somewhere else.

import assert from 'node:assert/strict';

import { HUB_GONE, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

scene('a hub that is killed and started again is found by its members', async (stage) => {
  stage.expects(...HUB_GONE);
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const all = await browser.open('/?member=1');
  const rest = [await browser.open('/?member=2'), await browser.open('/?member=3')];
  await all.leader();
  await hub.etcdctl.run('put', 'k', 'before');
  await hub.kill();
  await all.noticeSays(/hub/i);
  await hub.start();
  await until('etcdctl to work again', async () =>
    (await hub.etcdctl.try(['put', 'k', 'after'])).code === 0);
  for (const tab of [all, ...rest]) {
    await tab.row('k', 'after');
    await tab.leader();
    await tab.says('.notices', /^$/);
  }
});

scene('a page whose hub is gone goes on serving', async (stage) => {
  stage.expects(...HUB_GONE);
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const page = await browser.open('/');
  await page.leader();
  await hub.etcdctl.run('put', 'k', 'before');
  await page.row('k', 'before');
  await hub.kill();
  await page.noticeSays(/in this page keep running/);
  await page.press(await page.leader(), 'Stop');
  await page.leader({ running: 2 });
  await page.put('k', 'meanwhile');
  await page.row('k', 'meanwhile');
  await hub.start();
  await until('etcdctl to see it', async () =>
    (await hub.etcdctl.try(['get', 'k'])).out?.includes('meanwhile'));
});

scene('with no member connected a call fails at once and says what to open', async (stage) => {
  const hub = await stage.hub();
  const { code, err } = await hub.etcdctl.answer(['get', 'k']);
  assert.notEqual(code, 0);
  assert.match(err, /no member of cluster .*default.*, so nothing was sent: open http:\/\/127\.0\.0\.1:\d+\//);
  assert.ok(err.includes(`${hub.url}/`), `the address of the page in: ${err}`);
  // It was an answer: etcdctl has not tried again until its own limit.
  assert.doesNotMatch(err, /deadline exceeded/);
});

scene('another name of loopback leads to the one address with the data', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  const page = await browser.open(`http://localhost:${hub.port}/?member=1`);
  assert.equal(page.page.url(), `${hub.url}/?member=1`);
});
