// Tabs that share a directory, in a simulated browser. KVORUM_SEED=N repeats one life.

import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { fileURLToPath } from 'node:url';

import { Life } from './tabs/lives.mjs';
import { Simulation } from './tabs/simulation.mjs';

const { KVORUM_SEED: SEED, KVORUM_LONG } = process.env;
const FIRST = SEED ?? process.env.KVORUM_TEST_SEED ?? 0;
const LIVES = KVORUM_LONG === '1' ? 5000 : 1000;

test('seeded lives have one owner, lose no write, repeat no event, and end each call', () => {
  const program = fileURLToPath(new URL('tabs/seeds.mjs', import.meta.url));
  const outcomes = String(execFileSync(process.execPath, [program, FIRST, SEED ? 1 : LIVES]));
  const reached = [/succeeded/, /frozen/, /cleared/, /could not start/, /another tab now/];
  for (const outcome of SEED ? [] : reached) assert.match(outcomes, outcome);
});

test('a visible tab that cannot get the lock after cleared storage is served by a hidden one', () => {
  const seed = 1799409778;
  return new Life(new Simulation(seed)).play(seed, 20, ['leave']);
});

/** A test with a client in each of three tabs, of which the last is visible. */
function withTabs(name, play) {
  test(name, async () => {
    const life = new Life(new Simulation(1));
    for (let count = 0; count < 3; count += 1) {
      await life.open(await life.openTab());
      await life.world.sleep(500);
    }
    await play(life, life.clients, life.world);
    await life.finish(false);
  });
}

withTabs(
  'the members move to the visible tab, and puts keep their order',
  async (life, [a, b], world) => {
    const puts = [];
    for (let count = 0; count < 60; count += 1) {
      if (count === 10) await a.tab.show();
      puts.push(await life.begin(b, 'put'));
      await world.sleep(5);
    }
    await life.settle();
    assert.ok(world.disk.member.page === a.tab.page);
    puts.forEach(({ result }, index) => assert.equal(result, index + 2));
  },
);

withTabs('a frozen tab is not next in line for the lock', async (life, [a, b, owner]) => {
  await owner.tab.freeze();
  await a.tab.show();
  await a.tab.freeze();
  await life.kill(owner.tab);
  assert.ifError((await life.run(b, 'put')).error);
});

withTabs('a frozen owner is named, and keeps its members', async (life, [a, , owner], world) => {
  await owner.tab.freeze();
  await a.tab.show();
  const { opening } = await life.open(a.tab);
  for (const { error } of [await life.run(a, 'put'), opening]) {
    assert.match(error.message, /another tab .* frozen/);
    assert.ok(error.unsent);
  }
  assert.ok(world.disk.member.page === owner.tab.page);
});

withTabs('calls say why the members do not start', async (life, [a, , owner], world) => {
  world.failStarts(true);
  await life.kill(owner.tab);
  assert.match((await life.run(a, 'put')).error.message, /could not start: no start/);
});

withTabs('a put whose answer is lost is not sent again', async (life, [a, , owner], world) => {
  const put = await life.begin(a, 'put');
  await world.until('the put to be stored', () => world.disk.kvs.length === 1);
  await life.kill(owner.tab);
  await life.settle();
  assert.equal(put.error?.unsent, false);
});

/** A tab that only posts messages, with the version that 0.4.0 has. */
function outdatedTab(world, onMessage) {
  const [{ name }] = world.channels;
  const page = { world, pipe: () => (task) => world.at(world.now + 1, task) };
  const channel = { name, page, onmessage: ({ data }) => onMessage(data) };
  world.channels.add(channel);
  return (message) => {
    const data = { from: 'old', version: 2, ...message };
    for (const other of world.channels) if (other !== channel) other.onmessage({ data });
  };
}

withTabs('an outdated tab is told to reload', async (life, [a], world) => {
  const heard = [];
  const post = outdatedTab(world, (message) => message.to === 'old' && heard.push(message));
  post({ id: 0, knock: true, wantsMembers: true });
  await world.until('the ack', () => heard.length === 1);
  post({ to: heard[0].from, id: 1, path: '/v3/kv/put', request: { key: btoa('k') } });
  await world.until('the refusal', () => heard.length === 2);
  assert.deepEqual([heard[1].from, heard[1].id, heard[1].code], [heard[0].from, 1, 9]);
  assert.match(heard[1].answer, /this tab runs a release before 0.6.0.*reload it/);
  assert.ifError((await life.run(a, 'put')).error);
});

withTabs('an outdated owner gets no request', async (life, [a, , owner], world) => {
  await owner.tab.freeze();
  let isThere = true;
  const post = outdatedTab(
    world,
    ({ from, knock }) => isThere && knock && post({ to: from, id: 0 }),
  );
  const { error } = await life.run(a, 'put');
  assert.match(error.message, /another tab runs a release before 0.6.0.*reload it/);
  assert.ok(error.unsent);
  isThere = false;
});

withTabs('the last put of a page that is left needs no round trip', async (life, [a], world) => {
  a.tab.page.leave();
  const put = await life.begin(a, 'put');
  await world.sleep(0);
  await life.kill(a.tab);
  await world.until('the put', () => world.disk.kvs.some(({ key }) => atob(key) === `k${put.id}`));
});

withTabs('a cached owner stores its last put, and lets go', async (life, [a, , owner], world) => {
  const put = await life.leave(owner.tab);
  assert.deepEqual((await life.run(a, 'get')).result, [`k${put.id}`]);
  assert.ok(world.disk.member.page !== owner.tab.page);
  await owner.tab.thaw();
  await life.settle();
  assert.equal(put.result, 2);
  await owner.tab.show();
  await world.until('the handover', () => world.disk.member?.page === owner.tab.page);
});

withTabs('a page that returns gets the events that it has missed', async (life, [a, b], world) => {
  await life.leave(a.tab);
  await life.run(b, 'put');
  await a.tab.thaw();
  await world.until('both events', () => a.events.length === 2);
});
