// The first minute: tabs as peers on a laptop, and a crash on a phone. Then the tutorial's commands.

import assert from 'node:assert/strict';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { pageOf } from '../lib/manual.mjs';
import { IN_FIREFOX, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { PRACTICE, ready } from './lib/learner.mjs';
import { ANSWER, HINT, KEEP_PRIORITY, inSight, press, shoot, stepThrough } from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';

const LAPTOP = { width: 1366, height: 768 };
const PHONE = { width: 390, height: 664 };
/** On a busy machine, hidden tabs of Firefox need their priority, and the CPU time of painting. */
const SPARE_FIREFOX = [
  '--pref=dom.ipc.processPriorityManager.enabled=false',
  '--pref=layout.frame_rate=4',
];
const HOSTS = {
  hub: (stage) => stage.hub(),
  'static site': async (stage) => stage.ends(await FileServer.start(need('KVORUM_SITE'))),
};

/** Waits until exactly these buttons of the drawing's panel are filled. */
const filled = ({ page }, ...names) =>
  until(`${names} to be filled`, async () => {
    assert.deepEqual(await page.locator('.live .primary:visible').allInnerTexts(), names);
    return true;
  });

/** Shoots a step in both colour schemes. */
async function shootStep(tab, name) {
  await shoot(tab, `story-${name}`);
  if (IN_FIREFOX) return;
  await tab.page.emulateMedia({ colorScheme: 'dark' });
  await shoot(tab, `story-${name}-dark`);
  await tab.page.emulateMedia({ colorScheme: 'light' });
}

async function watchElection(tab, name, beginning) {
  await tab.says('.replay-caption', /^Replay \d/);
  await filled(tab, 'Skip');
  await tab.page.getByLabel('Step back').click();
  await inSight(tab, '.replay-caption, .node .body, .replay', 5);
  await shootStep(tab, `${name}-replay`);
  const steps = await stepThrough(tab);
  assert.match(steps[0], beginning);
  assert.match(steps.join(), /asks for votes.*sends its first entry/);
}

async function recover(tab, name) {
  await tab.says(HINT, /^Member . leads without member/);
  await press(tab, 'Get it');
  await tab.says(ANSWER, /^“value1”/);
  await inSight(tab, '.next-step p, .node .body, .at-hand :is(button, p)', 8);
  await shootStep(tab, `${name}-elected`);
}

async function finish(tab, name) {
  await press(tab, /^Bring member . back$/);
  await tab.says(HINT, /^All members are back/);
  await inSight(tab, '.next-step .actions > *, .node .body', 6);
  await filled(tab, 'Next: peers');
  await shootStep(tab, `${name}-end`);
  // The tests of the package run README's program.
  const readme = (await pageOf('../README.md')).replace(/ +\/\/ .*/g, '');
  assert.ok(readme.includes(await tab.page.locator('.next-step pre').textContent()));
}

for (const [name, start] of Object.entries(HOSTS)) {
  scene(`with a ${name}, a key outlasts the tab of its leader`, async (stage) => {
    const browser = await stage.browser(await start(stage), [KEEP_PRIORITY, ...SPARE_FIREFOX]);
    const first = await browser.open('/');
    await first.page.setViewportSize(LAPTOP);
    await first.leader();
    await filled(first, 'Put it');
    await shootStep(first, 'laptop-first');
    await press(first, 'Put it');
    await first.says('.cells .own .command', /^(put key1\n?){3}$/);
    await filled(first, 'Give the leader its own tab');
    await shootStep(first, 'laptop-put');
    const own = await browser.opens(() => press(first, 'Give the leader its own tab'));
    await own.says(HINT, /^Member . leads from this tab/);
    await own.says('title', /^Member . · leader/);
    await own.says('.first-screen > header h2', /^This tab is for member .\. You may close it\.$/);
    await first.says('.frame', /^this tab\nanother tab$/);
    await own.page.setViewportSize(LAPTOP);
    await own.says('.newest li', /^key1value1$/);
    await shootStep(own, 'laptop-own-tab');
    await own.close();
    await watchElection(
      await first.show(),
      'laptop',
      /The tab of the leader, member ., has closed/,
    );
    await recover(first, 'laptop');
    await finish(first, 'laptop');
    await press(first, 'Invite somebody');
    await first.page.getByText(name === 'hub' ? 'Make a link' : 'need a relay').waitFor();
  });
}

scene(
  'on a phone, the leader is crashed, and each step is in sight of the drawing',
  async (stage) => {
    const hub = await stage.hub();
    const browser = await stage.browser(hub);
    const tab = await browser.open('about:blank');
    const devTools = await browser.context.newCDPSession(tab.page);
    await devTools.send('Emulation.setTouchEmulationEnabled', { enabled: true });
    await tab.page.setViewportSize(PHONE);
    await tab.page.goto(hub.url);
    await tab.leader();
    await shootStep(tab, 'phone-first');
    for (const name of ['Put it', 'Crash the leader']) await press(tab, name);
    await watchElection(tab, 'phone', /The leader, member ., has stopped/);
    await recover(tab, 'phone');
    await finish(tab, 'phone');

    await tab.page.goto(`${hub.url}${PRACTICE}&lesson=majority`);
    await ready(tab);
    await openTerminal(tab);
    await shoot(tab, 'story-phone-lesson');
    await inSight(tab, '.node .body, [data-step=now] h3, .dock .line', 5);
  },
  { chromium: 'it needs DevTools to emulate a phone' },
);

scene(
  'a member moves although its tab answers late, and runs here when no tab is left',
  async (stage) => {
    const browser = await stage.browser(await stage.hub(), [KEEP_PRIORITY]);
    const first = await browser.open('/');
    await first.leader();
    // The first tab overlooks a dozen requests, which takes longer than any wait for a lock.
    await first.page.evaluate(() => {
      const query = navigator.locks.query.bind(navigator.locks);
      let requests = 0;
      self.requests = new BroadcastChannel('kvorum/default');
      self.requests.onmessage = () => {
        requests += 1;
      };
      navigator.locks.query = async () => ({
        ...(await query()),
        ...(requests < 12 && { pending: [] }),
      });
    });
    const own = await browser.open('/?member=2');
    await own.member('2', { place: /in this tab/, role: /leader|follower/ });
    await first.close();
    await own.says('.next-step button', /^Bring members 1 and 3 back/);
    await own.section('Keys');
    await press(own, 'Run in this tab');
    await own.leader();
  },
);

scene("the tutorial's commands work in the terminal", async (stage) => {
  const tab = await (await stage.browser(await stage.hub())).open('/');
  await tab.leader();
  const [text] = (await pageOf('tutorial.md')).split('## Teach a class');
  const blocks = [...text.matchAll(/^```sh\n(.*?)\n```/gms)].map(([, code]) => code.split('\n'));
  const [keys, txn, [grant, ...uses], ...untested] = blocks;
  assert.deepEqual(untested, []);
  const run = await openTerminal(tab);
  assert.match(await run(...keys), /^OK\nkey1\nvalue1\n.*IS LEADER/s);
  assert.match(await run(...txn, ''), /SUCCESS/);
  assert.match(await run(...txn, ''), /FAILURE.*value2/s);
  const [, id] = (await run(grant)).split(' ');
  assert.match(await run(...uses.map((line) => line.replace('ID', id))), /^OK\n.*keepalived/s);
});

scene('the Lab asks the member that its menu shows', async (stage) => {
  const tab = await (await stage.browser(await stage.hub())).open('/?lab');
  for (const [menu, choice] of [
    ['#size', '5'],
    ['#asked', '5'],
    ['#size', '1'],
  ])
    await tab.page.selectOption(menu, choice);
  await until('member 1 to be shown', async () => (await tab.page.inputValue('#asked')) === '1');
  await press(tab, 'Get, serializable');
  await tab.says('.story', /Member 1 answers/);
});
