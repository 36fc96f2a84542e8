// The first minute: tabs as peers on a laptop, and a crash on a phone. Then the tutorial's commands.

import assert from 'node:assert/strict';
import { execFile } from 'node:child_process';
import { copyFile, mkdir, writeFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { promisify } from 'node:util';

import { need } from '../lib/env.mjs';
import { FileServer } from '../lib/files.mjs';
import { pageOf } from '../lib/manual.mjs';
import { IN_FIREFOX, scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';
import { PRACTICE, ready } from './lib/learner.mjs';
import {
  ANSWER,
  HINT,
  KEEP_PRIORITY,
  crashLeader,
  inSight,
  press,
  shoot,
  stepThrough,
} from './lib/page.mjs';
import { openTerminal } from './lib/terminal.mjs';

const LAPTOP = { width: 1366, height: 768 };
/** How long the visitor reads the leader's tab. */
const READING_MS = 4000;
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

/** Checks that the drawing is where it was at a tab's first step, and shoots both colour schemes. */
async function shootStep(tab, name) {
  const drawing = await tab.page.locator('.diagram > svg').boundingBox();
  await shoot(tab, `story-${name}`);
  assert.deepEqual(drawing, (tab.drawing ??= drawing), `the drawing at ${name}`);
  if (IN_FIREFOX) return;
  await tab.page.emulateMedia({ colorScheme: 'dark' });
  await shoot(tab, `story-${name}-dark`);
  await tab.page.emulateMedia({ colorScheme: 'light' });
}

/** Runs in the page: notes the leaders that are drawn from now until a replay begins. */
function noteLeaders() {
  self.leaders = new Set();
  const observer = new MutationObserver(() => {
    if (document.querySelector('.replayed')) return observer.disconnect();
    self.leaders.add(document.querySelector('.node[data-role=leader]')?.dataset.node);
    self.leaders.delete(undefined);
  });
  observer.observe(document.body, { subtree: true, attributeFilter: ['data-role'] });
}

/** Takes the steps of the replay by the keyboard. Returns their captions. */
async function watchElection(tab, name, beginning) {
  const { page } = tab;
  await tab.says('.replayed', beginning);
  await filled(tab, 'Next');
  await inSight(tab, '.replay-caption, .node .body, .next:focus', 5);
  await inSight(tab, '.ways a, .strips', 0);
  assert.doesNotMatch(await page.textContent('.diagram > svg'), /term|follower/);
  const count = Number((await page.textContent('.controls mark')).split('/')[1]);
  for (let step = 1; step <= count; step += 1) {
    await tab.says('.controls mark', new RegExp(`^Replay ${step}/`));
    await shootStep(tab, `${name}-replay-${step}`);
    if (step < count) await page.keyboard.press(step % 2 ? 'ArrowRight' : 'Enter');
  }
  await tab.says('.node[data-role=leader]', /leader · term \d/);
  for (let step = count; step > 1; step -= 1) await page.keyboard.press('ArrowLeft');
  await tab.says('.replayed', beginning);
  const steps = (await stepThrough(tab)).join();
  assert.match(steps, /trial.*I would.*for real.*Yes.*majority.*I lead/);
  return steps;
}

async function recover(tab, name) {
  await tab.says(HINT, /^Member . leads without member .*2 of 3 are still a majority/);
  await press(tab, 'Get it');
  await tab.says(ANSWER, /^“value1”/);
  await inSight(tab, '.next-step p, .node .body, .at-hand :is(button, p)', 8);
  await shootStep(tab, `${name}-elected`);
}

async function finish(tab, name) {
  await press(tab, /^Bring member . back$/);
  await tab.says(HINT, /^All members are back: there are 3, so that a majority/);
  await inSight(tab, '.next-step .actions > *, .node .body', 5);
  await filled(tab, 'Take a lesson');
  await shootStep(tab, `${name}-end`);
}

/** Runs the story's example in a shell, in a new project that has the package's file. */
async function runExample(stage, tab) {
  const [dir, file] = [join(stage.dir, 'example'), need('KVORUM_PACKAGE')];
  await mkdir(dir);
  await copyFile(file, join(dir, basename(file)));
  await writeFile(join(dir, 'package.json'), '{}');
  await tab.page.evaluate(() => {
    navigator.clipboard.writeText = async (text) => void (self.copied = text);
  });
  await tab.page.locator('.example button').click();
  const commands = await until('the copy', () => tab.page.evaluate(() => self.copied));
  const env = { ...process.env, npm_config_offline: 'true', npm_config_audit: 'false' };
  const { stdout } = await promisify(execFile)('sh', ['-ec', commands], { cwd: dir, env });
  assert.match(stdout, /\nred\n$/);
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
    assert.ok(IN_FIREFOX || (await first.page.evaluate(() => document.hidden)));
    // The heartbeats of this time are no silence, although a hidden page gets them late.
    await sleep(READING_MS);
    await own.close();
    const beginning = /The tab of the leader, member ., has closed/;
    const steps = await watchElection(await first.show(), 'laptop', beginning);
    assert.doesNotMatch(steps, /no leader for ([3-9]|\d\d)/);
    await recover(first, 'laptop');
    await finish(first, 'laptop');
    await inSight(first, '.ways a, .strips, .example button', 5);
    await runExample(stage, first);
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
    await press(tab, 'Put it');
    await filled(tab, 'Crash the leader');
    await shootStep(tab, 'phone-put');
    const leader = await tab.leader();
    await tab.page.evaluate(noteLeaders);
    await press(tab, 'Crash the leader');
    await watchElection(tab, 'phone', /The leader, member ., has stopped/);
    const drawn = await tab.page.evaluate(() => [...self.leaders]);
    assert.deepEqual(
      drawn.filter((name) => name !== leader),
      [],
      'no winner is drawn before the replay',
    );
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

scene(
  'Esc ends the replay and shows the logs, also after a reload',
  async (stage) => {
    const tab = await (await stage.browser(await stage.hub())).open('/');
    await press(tab, 'Put it');
    await crashLeader(tab);
    await press(tab, 'Replay the election slowly');
    await tab.says('.replayed', /has stopped/);
    await tab.page.keyboard.press('Escape');
    await inSight(tab, '.ways a, .strips, .next-step button:focus', 5);
    await tab.page.reload();
    await inSight(tab, '.ways a, .strips', 4);
  },
  { long: true },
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
