// The teacher's screen: the code of an invitation beside the class.

import assert from 'node:assert/strict';

import { LONG, scene } from '../lib/scene.mjs';
import { startGuests } from './lib/guests.mjs';
import { logIn } from './lib/login.mjs';
import { button, inSight, press, shoot } from './lib/page.mjs';

const FIELD = '[data-field=invitation]';
const NAMES = ['Amara', 'Maximiliane', 'Dmitri', 'Wanjiru', 'Zoe'];

const stored = ({ page }) => page.evaluate(() => JSON.stringify([sessionStorage, localStorage]));

async function invite(tab) {
  await tab.leader();
  await press(tab, 'Invite');
  await tab.page.getByLabel('How many').selectOption('30');
  await press(tab, 'Make a link');
  return tab.page.locator(FIELD).inputValue();
}

scene('a link survives a reload, and is forgotten when it ends', async (stage) => {
  const tab = await (await stage.browser(await stage.hub())).open('/');
  const link = await invite(tab);
  await tab.page.reload();
  assert.equal(await tab.page.locator(FIELD).inputValue(), link);
  await press(tab, 'Revoke');
  await tab.page.locator('[data-invitation] .danger').click();
  await tab.says('[data-field=ended]', /admits nobody/);
  assert.doesNotMatch(await stored(tab), /join=/);
});

scene('a link is shown only to its user, until the logout', async (stage) => {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open('/');
  await invite(tab);
  await hub.etcdctl.run('user', 'add', 'root:pw');
  await hub.etcdctl.run('user', 'grant-role', 'root', 'root');
  await hub.etcdctl.run('auth', 'enable');
  await tab.page.reload();
  await button(tab, 'Log in').waitFor();
  await tab.page.locator(FIELD).waitFor({ state: 'detached' });
  await logIn(tab, 'root', 'pw');
  // A page that has learnt of the users before the reload has no link left, and a closed panel.
  const opener = button(tab, 'Invite');
  if ((await opener.getAttribute('aria-expanded')) === 'false') await opener.click();
  await press(tab, 'Make a link');
  const link = await tab.page.locator(FIELD).inputValue();
  await tab.page.reload();
  await button(tab, 'Make a link').waitFor();
  assert.equal(await tab.page.locator(FIELD).count(), 0);
  await logIn(tab, 'root', 'pw');
  assert.equal(await tab.page.locator(FIELD).inputValue(), link);
  await press(tab, 'Log out');
  assert.doesNotMatch(await stored(tab), /join=/);
});

scene(
  'the invitation, the voters and the names of the class are large, and in sight together',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open('/');
    const { page } = tab;
    await page.setViewportSize({ width: 1366, height: 768 });
    const link = await invite(tab);
    const names = Array.from({ length: LONG ? 30 : 2 }, (_, at) => `${NAMES[at % 5]}${at}`);
    await startGuests(stage, link, names);
    await shoot(tab, 'projector');
    await inSight(tab, '.node .body, .guests button, .invite summary', names.length + 4);
    const height = async (selector) => (await page.locator(selector).first().boundingBox()).height;
    assert.ok((await height('.guests button')) >= 30 && (await height('.node .about')) >= 14);
  },
  { timeout: 300_000 },
);
