// The manual's plan for a class, in two weeks with the same browsers, and what befalls its students.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { rm } from 'node:fs/promises';

import { certify } from '../lib/certificate.mjs';
import { need } from '../lib/env.mjs';
import { ctl } from '../lib/etcdctl.mjs';
import { freePorts } from '../lib/ports.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { startSlowLine } from '../lib/slow_line.mjs';
import { until } from '../lib/until.mjs';
import { startGuests } from './lib/guests.mjs';
import { ANSWER, button, cutOff, inSight, press, replay, shoot } from './lib/page.mjs';

const WELCOME = '[data-field=welcome]';
const IS_IN = /Your browser runs a member/;
const SWITCHES = ['--ignore-certificate-errors', '--host-resolver-rules=MAP class.test 127.0.0.1'];
const PROJECTOR = { width: 1366, height: 768 };
const PHONE = { width: 390, height: 664 };
const IN_CHROMIUM = { timeout: 900_000, chromium: 'a switch of Chromium resolves the name' };

const memberOf = ({ page }) => new URL(page.url()).searchParams.get('member');

/** The names of the members' directories in a tab's browser. */
const directories = ({ page }) =>
  page.evaluate(async () => {
    const top = await (await navigator.storage.getDirectory()).getDirectoryHandle('kvorum');
    return Array.fromAsync((await top.getDirectoryHandle('default')).keys());
  });

async function open(browser, link, size) {
  const tab = await browser.open(link);
  await tab.page.setViewportSize(size);
  // Several animated drawings would take a small machine's processor from the members.
  await tab.page.emulateMedia({ reducedMotion: 'reduce' });
  tab.page.on('dialog', (dialog) => dialog.accept());
  return tab;
}

async function enterName(tab, name) {
  await tab.page.getByLabel('Your name').fill(name);
  await press(tab, 'Join');
  return tab;
}

async function put(tab, value, answer = /^Stored/) {
  await tab.page.getByLabel('Its value').fill(value);
  await press(tab, 'Put it');
  await tab.says(ANSWER, answer);
}

async function get(tab, consistency, answer) {
  if (await tab.page.getByLabel('Consistency').isHidden()) await press(tab, 'More');
  await tab.page.getByLabel('Consistency').selectOption(consistency);
  await press(tab, 'Get it');
  await tab.says(ANSWER, answer);
}

/** Crashes the leader in the drawing, and returns its name. */
async function crashLeader(teacher) {
  const leader = teacher.page.locator('.node[data-role=leader]');
  const name = await leader.getAttribute('data-node');
  await leader.press('Enter');
  await press(teacher, 'Crash');
  await teacher.member(name, { role: 'stopped' });
  return name;
}

/** Plays the table of "One cluster for the whole class". Returns the tabs of the students. */
async function teach(stage, { hub, teacher, browsers, others, week }) {
  // Minute 0.
  await teacher.leader();
  if (await teacher.page.locator('.invite').isHidden()) await press(teacher, 'Invite');
  await teacher.page.getByLabel('How many').selectOption('30');
  await teacher.page.getByLabel('From', { exact: true }).fill('Müller & Co');
  await press(teacher, 'Make a link');
  await teacher.says('[data-invitation]', /^30 more people/);
  await teacher.page.getByRole('img', { name: 'The link as a QR code' }).waitFor();
  const link = await teacher.page.inputValue('[data-field=invitation]');
  const students = [];
  for (const browser of browsers) {
    const student = await open(browser, link, PHONE);
    await student.says('form.guest h2', /^Müller & Co invites you/);
    await (await enterName(student, 'Ada')).says(WELCOME, IS_IN);
    students.push(student);
  }
  const crowd = await startGuests(stage, hub.url + new URL(link).hash, others);
  await inSight(teacher, '.qr, .node .body, .guests button', 4 + students.length + others.length);
  await shoot(teacher, `plan-${week}-code`);

  // Minute 4.
  await press(teacher, 'Invite');
  for (const student of students) {
    const key = student.page.getByLabel('Your key');
    await until('a key of its own', async () => (await key.inputValue()) === memberOf(student));
    await put(student, `week ${week}`);
    assert.equal(await hub.etcdctl.value(memberOf(student)), `week ${week}`);
    await inSight(student, '.guests .own, .node .body, .at-hand [type=submit]', 5);
    await key.fill('winner');
  }
  await teacher.says('.cells .command', /Ada/);
  await shoot(students[0], `plan-${week}-phone`);
  for (const student of students) await put(student, memberOf(student));
  const winner = new RegExp(`^“${memberOf(students.at(-1))}”`);
  await shoot(teacher, `plan-${week}-wall`);
  assert.ok(await teacher.page.locator('.at-hand').isHidden());
  const drawing = await teacher.page.locator('.diagram > svg').boundingBox();
  assert.ok(drawing.width >= 600 && drawing.height >= 350, JSON.stringify(drawing));

  // Minute 8.
  const first = await crashLeader(teacher);
  assert.match((await replay(teacher)).join(), /vote/);
  for (const student of students) await get(student, 'linearizable', winner);

  // Minute 13.
  const second = await crashLeader(teacher);
  const [ada, namesake] = students;
  for (const student of students) await student.noticeSays(/no majority/);
  await get(namesake, 'serializable', winner);
  await Promise.all([
    put(ada, 'unconfirmed', /^Not confirmed/),
    get(namesake, 'linearizable', /^Failed/),
  ]);

  // Minute 17.
  for (const name of [first, second]) await teacher.press(name, 'Restart');
  await teacher.leader({ running: 3 + students.length + others.length });
  await get(ada, 'linearizable', /^“(unconfirmed|Ada-....)”/);
  crowd.kill('SIGKILL');
  return students;
}

scene(
  'the plan for a class is played over https, and next week with a new cluster',
  async (stage) => {
    const [port, plain, spare] = await freePorts(3);
    const { certFile, keyFile } = await certify(stage, spare);
    const url = `https://class.test:${port}`;
    const urls = [
      `--listen-client-urls=https://127.0.0.1:${port}`,
      `--advertise-client-urls=${url}`,
    ];
    const flags = [...urls, '--cert-file', certFile, '--key-file', keyFile];
    const hub = await stage.hub({ port: plain, flags });
    const browser = () => stage.browser({ url }, SWITCHES);
    const teacher = await open(await browser(), '/', PROJECTOR);
    const protocol = () => performance.getEntriesByType('navigation')[0].nextHopProtocol;
    assert.equal(await teacher.page.evaluate(protocol), 'h2');
    const browsers = [await browser(), await browser()];
    const crowd = Array.from({ length: 27 }, (_, at) => `Student${at}`);
    const few = ['Amara', 'Ben', 'Chloe', 'Dmitri'];

    const before = await teach(stage, { hub, teacher, browsers, others: crowd, week: 1 });
    const oldMember = memberOf(before[0]);
    for (const student of before) await student.close();
    await teacher.leader();
    await teacher.section('Data');
    await press(teacher, 'Wipe');
    await press(teacher, 'Wipe it');
    await teacher.says('dialog[open]', /^$/);
    await teacher.page.goto(url);

    const [ada] = await teach(stage, { hub, teacher, browsers, others: few, week: 2 });
    assert.deepEqual((await directories(ada)).sort(), [oldMember, memberOf(ada)].sort());
    assert.equal(await hub.etcdctl.value(oldMember), undefined);
  },
  IN_CHROMIUM,
);

scene(
  'a link leads in after a refusal, a removal, a second tab and an outage',
  async (stage) => {
    stage.expects(...HUB_GONE, /ERR_(CONNECTION_RESET|EMPTY_RESPONSE)/);
    const hub = await stage.hub();
    const teacher = await open(await stage.browser(hub), '/', PROJECTOR);
    await teacher.leader();
    // The hub is not told of this proxy, which only maps its port.
    const line = await startSlowLine(stage, Infinity, hub.port, 0);
    const invite = async () => {
      const link = await ctl(hub, 'member', 'invite', '--uses', '5');
      return `/?ask${new URL(link.trim()).hash}`;
    };
    const browser = await stage.browser(line);
    const tab = await open(browser, `/?ask#join=${'0'.repeat(32)}`, PHONE);
    await (await enterName(tab, 'Late')).says(WELCOME, /could not join.*Ask for a new link/);

    // Without a majority the student waits, and is no voter.
    const link = await invite();
    for (const name of ['1', '2']) await teacher.press(name, 'Stop');
    await teacher.noticeSays(/no majority/);
    await tab.page.goto(line.url + link);
    await (await enterName(tab, 'Ada')).says(WELCOME, /as soon as the cluster has a leader/);
    await tab.says('.guests .own', /^Ada$/);
    assert.doesNotMatch(await tab.page.textContent('main'), /is forming/);
    for (const name of ['1', '2']) await teacher.press(name, 'Restart');
    await tab.says(WELCOME, IS_IN);
    const first = memberOf(tab);

    const second = await open(browser, link, PHONE);
    await second.says(WELCOME, IS_IN);
    await tab.says(WELCOME, /in another tab/);
    await press(await tab.show(), 'Move it here');
    await second.says(WELCOME, /in another tab/);
    await press(await second.show(), 'Move it here');
    await second.says(WELCOME, IS_IN);
    assert.equal(memberOf(second), first);
    await second.close();
    await (await tab.show()).says(WELCOME, IS_IN);

    line.cut(true);
    await tab.says(WELCOME, /does not reach the cluster/);
    await tab.says('.condition', /^No voter is in reach/);
    await tab.says('[data-notice]', /^The hub is not reachable\. The other members may[^\n]*$/);
    await shoot(tab, 'guest-offline');
    line.cut(false);
    await tab.says(WELCOME, IS_IN);

    const members = () => ctl(hub, 'member', 'list');
    const [id] = new RegExp(`^\\w+(?=, \\w+, ${first},)`, 'm').exec(await members());
    await until('the removal', () => ctl(hub, 'member', 'remove', id));
    await tab.says(WELCOME, /was removed/);
    await shoot(tab, 'guest-removed');
    await until('the deletion', async () => !(await directories(tab)).includes(first));
    await tab.page.reload();
    await tab.says(WELCOME, /was removed/);
    await tab.page.goto(line.url);
    await tab.says(WELCOME, /was removed.*Ask for a new link/);
    await tab.page.goto(line.url + (await invite()));
    await button(tab, 'Join again').waitFor();
    assert.doesNotMatch(await members(), /Ada/);
    await press(tab, 'Join again');
    await (await enterName(tab, 'Ada')).says(WELCOME, IS_IN);
    await put(tab, 'back');
    assert.ok(!(await directories(tab)).includes(first), 'the old directory is back');

    // Without a link, the page runs only the newest member.
    const newest = memberOf(tab);
    await tab.page.goto(line.url);
    await tab.member(newest, { role: 'follower', place: /in this tab/ });
    assert.deepEqual(Object.keys(await tab.cards()), ['1', '2', '3', newest]);
  },
  { timeout: 600_000 },
);

scene(
  'the open tab of an earlier guest prevents neither a wipe nor a new cluster',
  async (stage) => {
    stage.expects(...HUB_GONE);
    const hub = await stage.hub();
    let teacher = await open(await stage.browser(hub), '/', PROJECTOR);
    const browser = await stage.browser(hub);
    const startAnew = async (guest) => {
      await teacher.says('main', /last week|this week/);
      await press(teacher, 'Start a new cluster here');
      await press(teacher, 'Start a new cluster');
      await guest.says(WELCOME, /belongs to an earlier cluster/);
    };
    const hasMember = () => ctl(hub, 'get', 'k', '--consistency=s').then(() => true);
    const follow = async () => {
      await teacher.leader();
      const link = await ctl(hub, 'member', 'invite');
      const tab = await open(browser, `/${new URL(link.trim()).hash}`, PHONE);
      await tab.says(WELCOME, IS_IN);
      return tab;
    };
    const old = await follow();
    await put(old, 'last week');
    await teacher.section('Data');
    await press(teacher, 'Wipe');
    await press(teacher, 'Wipe it');
    await old.says(WELCOME, /belongs to an earlier cluster/);

    // The old member takes the free name, before the teacher comes back.
    await old.page.reload();
    await until('the old cluster', hasMember);
    await teacher.page.goto(hub.url);
    await startAnew(old);

    const next = await follow();
    await put(next, 'this week');
    assert.doesNotMatch(await ctl(hub, 'get', '', '--prefix'), /last week/);
    assert.deepEqual((await directories(next)).sort(), [memberOf(old), memberOf(next)].sort());

    // On another laptop, the teacher has neither the hub's directory nor the voters.
    await teacher.close();
    await hub.kill();
    await rm(hub.dir, { recursive: true });
    await hub.start();
    await until('the old cluster', hasMember);
    teacher = await open(await stage.browser(hub), '/', PROJECTOR);
    await startAnew(next);
    await put(await follow(), 'next week');
  },
  { timeout: 600_000 },
);

scene(
  'a guest that a full cluster has replaced comes back only by its button',
  async (stage) => {
    const hub = await stage.hub();
    const teacher = await open(await stage.browser(hub), '/', PROJECTOR);
    await teacher.leader();
    await teacher.section('Keys');
    const link = (await ctl(hub, 'member', 'invite', '--uses', '50')).trim();
    const others = Array.from({ length: 36 }, (_, at) => `Student${at}`);
    await startGuests(stage, link, others);
    const browser = await stage.browser(hub);
    const first = await open(browser, `/${new URL(link).hash}`, PHONE);
    await first.says(WELCOME, IS_IN);
    const [name, query] = [memberOf(first), new URL(first.page.url()).search];
    await first.close();
    const last = await startGuests(stage, link, ['Last']);
    const isListed = async () => (await ctl(hub, 'member', 'list')).includes(name);
    assert.equal(await isListed(), false);

    last.kill('SIGKILL');
    const tab = await open(browser, `/${query}${new URL(link).hash}`, PHONE);
    await tab.says(WELCOME, /was removed/);
    await until('the deletion', async () => !(await directories(tab)).includes(name));
    await tab.page.reload();
    await tab.says(WELCOME, /was removed/);
    await tab.page.goto(link);
    await tab.says(WELCOME, /was removed/);
    assert.equal(await isListed(), false);
    await press(tab, 'Join again');
    await tab.says(WELCOME, IS_IN);
    assert.deepEqual(await directories(tab), [memberOf(tab)]);
  },
  { timeout: 600_000 },
);

scene('calls and watches of a hub leave a member that is cut off', async (stage) => {
  const hub = await stage.hub();
  const tab = await open(await stage.browser(hub), '/', PROJECTOR);
  const old = await tab.leader();
  await ctl(hub, 'put', 'k', 'before');
  const watch = spawn(need('KVORUM_BIN'), ['ctl', '--endpoints', hub.url, 'watch', 'k', '--rev=1']);
  stage.ends({ end: () => watch.kill('SIGKILL') });
  let events = '';
  watch.stdout.on('data', (data) => (events += data));
  await until('the first event', () => events.includes('before'));
  await cutOff(tab, old);
  const leads = ({ name, role }) => name !== old && role === 'leader';
  await until('another leader', async () => Object.values(await tab.cards()).some(leads));
  await ctl(hub, 'put', 'k', 'after');
  await until('the second event', () => events.includes('after'));
  assert.equal(events, 'PUT\nk\nbefore\nPUT\nk\nafter\n');
});

scene('the tab of one member does not invite to close it while it runs all', async (stage) => {
  const browser = await stage.browser(await stage.hub());
  const first = await browser.open('/');
  await first.leader();
  const own = await browser.open('/?member=3');
  await own.member('3', { role: /follower|leader/, place: /in this tab/ });
  await own.says('.first-screen > header h2', /^This tab is for member 3/);
  await first.close();
  await press(own, 'Run in this tab');
  await own.leader();
  await own.says('.first-screen > header h2', /^An etcd cluster, live in your browser/);
});
