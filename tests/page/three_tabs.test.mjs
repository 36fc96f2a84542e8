// Three tabs with a member each: one cluster. Tabs come and go, and nothing is lost.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Writer } from '../lib/writer.mjs';
import { KEEP_PRIORITY } from './lib/page.mjs';

const MEMBERS = ['1', '2', '3'];

// The simulator's script `leader-crash` checks how soon another member leads.
scene('the leader’s tab is closed while puts run', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub, [KEEP_PRIORITY]);
  const tabs = await openThree(browser);
  await tabs['1'].leader();
  await hub.etcdctl.run('put', 'seen', 'everywhere');
  await each(tabs, (tab) => tab.row('seen', 'everywhere'));

  // Playwright gets a copy of each frame of the pages' sockets, and must not fall behind.
  const writer = stage.ends(new Writer(hub.etcdctl, 'w/', () => browser.context.cookies()));
  const gap = await closeLeader(browser, tabs, writer);
  console.log(`# a write succeeded ${gap} ms after the leader's tab was closed`);
  await writer.end();

  const revision = await lastRevision(hub);
  await each(tabs, (tab) => until(`all members to be at ${revision}`, async () => {
    const cards = Object.values(await tab.cards());
    return cards.every((card) => card.revision === String(revision));
  }));
  await assertWritten(hub, writer);
});

/** Closes the leader's tab, opens it again, and answers how long writes were held up. */
async function closeLeader(browser, tabs, writer) {
  const leader = await tabs['1'].leader();
  const [one] = MEMBERS.filter((name) => name !== leader).map((name) => tabs[name]);
  const { term } = await one.card(leader);
  const before = writer.written.length;
  await until('puts to run', () => writer.written.length >= before + 5);
  const closed = performance.now();
  await tabs[leader].close();
  const next = await until('a write of a later term', () =>
    writer.written.find((write) => write.term > Number(term)));
  assert.notEqual(await one.leader({ running: 2 }), leader);
  await one.member(leader, { role: 'stopped', place: /runs nowhere/ });

  // Back again, it has to fetch what it missed, and the puts go on.
  const missed = writer.written.length;
  await until('more puts', () => writer.written.length >= missed + 15);
  tabs[leader] = await browser.open(`/?member=${leader}`);
  await tabs[leader].member(leader, { role: /leader|follower/ });
  await tabs[leader].leader();
  return Math.round(next.ended - closed);
}

scene('everything is closed and opened again', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub, [KEEP_PRIORITY]);
  let tabs = await openThree(browser);
  await tabs['1'].leader();
  await hub.etcdctl.run('put', 'kept', 'one');
  const before = await lastRevision(hub);

  await each(tabs, (tab) => tab.close());
  await nobodyIsThere(hub);
  tabs = await openThree(browser);
  await tabs['2'].leader();
  assert.equal(await hub.etcdctl.value('kept'), 'one');
  assert.equal(await lastRevision(hub), before);
  await each(tabs, (tab) => tab.row('kept', 'one'));

  // The next morning: the browser's processes were killed, and the hub is another one.
  await hub.etcdctl.run('put', 'kept', 'two');
  await browser.kill();
  await hub.kill();
  await hub.start();
  await browser.start();
  tabs = await openThree(browser);
  await tabs['3'].leader();
  assert.equal(await hub.etcdctl.value('kept'), 'two');
  assert.equal(await lastRevision(hub), before + 1);
  await each(tabs, (tab) => tab.row('kept', 'two'));
});

async function openThree(browser) {
  const tabs = {};
  for (const name of MEMBERS) tabs[name] = await browser.open(`/?member=${name}`);
  return tabs;
}

async function each(tabs, act) {
  await Promise.all(Object.values(tabs).map(act));
}

async function lastRevision(hub) {
  const { header } = JSON.parse(await hub.etcdctl.run('get', 'none', '-w', 'json'));
  return header.revision;
}

async function assertWritten(hub, writer) {
  const { kvs } = JSON.parse(await hub.etcdctl.run('get', writer.prefix, '--prefix', '-w', 'json'));
  const held = new Set(kvs.map(({ key }) => Buffer.from(key, 'base64').toString()));
  const lost = writer.written.filter((write) => !held.has(write.key));
  console.log(`# ${writer.written.length} puts were acknowledged, ${writer.failed.length} failed`);
  assert.deepEqual(lost, [], 'acknowledged puts that are lost');
}

/** Until the hub has noticed that every member is gone. */
async function nobodyIsThere(hub) {
  await until('no member to be there', async () => {
    const { err } = await hub.etcdctl.try(['get', 'none', '--command-timeout=2s']);
    return /no member of cluster/.test(err);
  });
}
