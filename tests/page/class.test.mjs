// A teacher's cluster with guests, and a member that was removed from it.

import assert from 'node:assert/strict';

import { ctl } from '../lib/etcdctl.mjs';
import { IN_FIREFOX, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { startGuests } from './lib/guests.mjs';
import { ANSWER, HINT, button, press, replay, shoot } from './lib/page.mjs';

async function follow(stage, hub, link, name) {
  const tab = await (await stage.browser(hub)).open(link.slice(hub.url.length));
  // Several animated drawings would take a small machine's processor from the members.
  if (!IN_FIREFOX) await tab.page.emulateMedia({ reducedMotion: 'reduce' });
  await tab.page.getByLabel('Your name').fill(name);
  await press(tab, 'Join');
  return tab;
}

scene('a class joins under its own names, and leaves without harm', async (stage) => {
  const hub = await stage.hub();
  const teacher = await (await stage.browser(hub)).open('/');
  await teacher.leader();
  await press(teacher, 'Invite');
  const made = await ctl(hub, 'member', 'invite', '--uses', '2');
  const link = made.trim().replace('#', '?ask#');
  await teacher.says('[data-invitation]', /^2 more people can join/);

  const jose = await follow(stage, hub, link, 'José Müller');
  await jose.says('[data-field=welcome]', /Your browser runs a member/);
  await teacher.says('[data-invitation]', /^One more person can join/);
  const li = await follow(stage, hub, link, '李明');
  await teacher.says('.card[data-role=follower] header', /José Müllerguest\n李明guest/);
  await teacher.says('.guests button', /^José Müller\n李明$/);
  await teacher.says('[data-invitation]', /^$/);
  await li.says('.node .host', /^(elsewhere\n?){3}$/);
  await li.says('.guests .own', /^李明$/);
  await press(li, 'Put it');
  await li.says(HINT, /has stored your put/);
  await li.says('.cells .own .command', /^(put 李明\n?){3}$/);
  const offered = await li.page
    .locator('.sections a:visible, .top > button:visible')
    .allTextContents();
  assert.deepEqual(offered, ['Cluster', 'Keys', 'Learn']);
  await li.page.reload();
  await li.says('[data-field=welcome]', /Your browser runs a member/);

  const late = await follow(stage, hub, link, 'Late');
  await late.says('[data-field=welcome]', /You could not join\. .*used up/);
  await late.says('[data-condition=whole] .node', /leader/);
  await late.close();

  await jose.close();
  await teacher.says('.card[data-reason=left] h3', /^José Müller$/);
  assert.equal(await teacher.page.locator('.diagram').getAttribute('data-condition'), 'whole');
  assert.equal(await teacher.page.locator('[data-link=down]:visible').count(), 0);
  await teacher.section('Health');
  await teacher.says('.health [data-role=left] th', /^José Müller/);
  await teacher.says('.health [data-condition=whole]', /^3 of 3 voters/);
  await li.section('Health');
  await li.says('.health [data-condition=whole]', /^3 of 3 voters/);
  assert.equal(
    await li.page.getByRole('button', { name: /^Remove/, includeHidden: true }).count(),
    0,
  );
});

const NAMES =
  `Amara Ben Chloe Dmitri Elif Farid Grace Hana Ivan Jonas Kofi Lucia Mateo Nadia Omar Priya
  Quinn Rosa Sven Tariq Uma Viktor Wanjiru Xavier Yuki Zoe Maximiliane`.split(/\s+/);
const CLASS_MS = 180_000;

/** Whether the browser would ask before it leaves the page. */
const asksToStay = ({ page }) =>
  page.evaluate(() => !dispatchEvent(new Event('beforeunload', { cancelable: true })));

scene(
  'thirty guests write through a crash of the leader, and fit a projector',
  async (stage) => {
    const hub = await stage.hub();
    const teacher = await (await stage.browser(hub)).open('/');
    const { page } = teacher;
    await page.setViewportSize({ width: 1366, height: 768 });
    if (!IN_FIREFOX) await page.emulateMedia({ reducedMotion: 'reduce' });
    await teacher.leader();
    assert.equal(await asksToStay(teacher), false);
    const link = (await ctl(hub, 'member', 'invite', '--uses', '30')).trim();
    const guests = (selector, count) =>
      page.waitForFunction(
        ([of, all]) => document.querySelectorAll(of).length === all,
        [`.guests ${selector}`, count],
        { polling: 500, timeout: CLASS_MS },
      );
    const present = ':is([data-role=observer], [data-role=writer])';
    const begun = performance.now();
    const phones = [];
    for (const name of ['Ada', 'José Müller', 'Linus']) {
      phones.push(await follow(stage, hub, link.replace('#', '?ask#'), name));
      await phones.at(-1).page.setViewportSize({ width: 390, height: 740 });
    }
    await guests(present, 3);
    const locking = await startGuests(stage, link, NAMES.slice(0, 3));
    const leaving = await startGuests(stage, link, NAMES.slice(3, 17));
    await startGuests(stage, link, NAMES.slice(17));
    await guests(present, 30);
    console.log(`thirty guests have joined in ${Math.round(performance.now() - begun)} ms`);
    assert.deepEqual([await asksToStay(teacher), await asksToStay(phones[0])], [true, false]);

    const putAll = async (value) => {
      for (const phone of phones) {
        await phone.page.getByLabel('Its value').fill(value);
        await press(phone, 'Put it');
        await phone.says(ANSWER, /^Stored/);
      }
      await teacher.says(
        '.newest li',
        new RegExp(`^Linus${value}\nJosé Müller${value}\nAda${value}$`),
      );
    };
    // The drawing shows the last entry, which may still be that of a joining guest.
    const isDrawn = async () => {
      await putAll('hello');
      return teacher.says('.request .sender', /^Linus$/).then(() => true);
    };
    await until('the last put to be drawn', isDrawn, CLASS_MS);
    assert.equal(await page.locator('[data-log]').count(), 3);
    await shoot(teacher, 'class-projector');
    await shoot(phones[0], 'class-phone');
    const box = (selector) => page.locator(selector).last().boundingBox();
    assert.ok((await box('.node .body')).height >= 60);
    assert.ok((await box('.live .controls')).y < (await box('.dock')).y);

    // A phone that locks falls silent with its connection open, and one that leaves closes it.
    const { term } = await teacher.card('1');
    locking.kill('SIGSTOP');
    leaving.kill('SIGKILL');
    await guests(present, 13);
    await putAll('still here');
    locking.kill('SIGCONT');
    await guests(present, 16);
    assert.equal((await teacher.card('1')).term, term);

    await page.locator('.node[data-role=leader]').click();
    await press(teacher, 'Crash');
    for (const tab of [teacher, ...phones]) await tab.says(HINT, /leads without member/);
    await putAll('survived');
    const leader = await teacher.leader({ running: 18 });
    await until('all guests to have the writes', async () => {
      // The leader's own report may not have the last write yet.
      const cards = await teacher.cards();
      const lags = ([, card]) =>
        card.role !== 'stopped' && card.revision !== cards[leader].revision;
      const lagging = Object.entries(cards).filter(lags);
      if (lagging.length > 0) throw new Error(JSON.stringify(lagging));
      return true;
    });
    await press(teacher, 'Zoe');
    assert.equal(await page.locator('[data-log]').count(), 4);
    await shoot(teacher, 'class-crash');
    assert.match((await replay(teacher)).join(), /asks for votes/);
  },
  { timeout: 900_000 },
);

scene(
  'a double click makes one invitation',
  async (stage) => {
    const hub = await stage.hub();
    const tab = await (await stage.browser(hub)).open('/');
    await tab.leader();
    await press(tab, 'Invite');
    await button(tab, 'Make a link').dblclick();
    await tab.page.getByLabel('How many').selectOption('5');
    await press(tab, 'Make a link');
    await tab.says('[data-invitation]', /5 more people/);
    assert.equal(await tab.page.locator('[data-invitation]').count(), 2);
  },
  { chromium: 'the driver of Firefox sends a double click as two single ones' },
);

scene('a removed member of the tab has no card, and does not count', async (stage) => {
  const hub = await stage.hub();
  const tab = await (await stage.browser(hub)).open('/');
  const name = (await tab.leader()) === '3' ? '2' : '3';
  const [id] = new RegExp(`^\\w+(?=, started, ${name},)`, 'm').exec(
    await ctl(hub, 'member', 'list'),
  );
  await until('the removal', () => ctl(hub, 'member', 'remove', id));
  await until('its card to be gone', async () => !(await tab.card(name)));
  await tab.press('1', 'Stop');
  await tab.says('.condition', /^1 of 2 voters is up: nothing can be written/);
  await tab.noticeSays(/^Member 1 is not running: no majority/);
  assert.equal(await button(tab, 'Restart').count(), 1);
});
