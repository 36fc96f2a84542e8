// Seeded days of a guest, in simulated time. KVORUM_SEED=N repeats one day.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { CloseCode } from '../../worker/package/generated/constants.js';
import { seeds } from '../lib/seeds.mjs';
import { Page } from './guest/page.mjs';
import { World } from './guest/world.mjs';

const DAYS = 40;
const INCIDENTS_A_DAY = 12;

const online = () => document.defaultView.dispatchEvent(new Event('online'));
const visible = () => document.dispatchEvent(new Event('visibilitychange'));

/** Waits for a promise in simulated time. */
async function within(world, ms, promise, what) {
  let isSettled = false;
  const settled = promise.finally(() => (isSettled = true));
  settled.catch(() => {});
  assert.ok(await world.run(ms, () => isSettled), `${what} takes more than ${ms} ms`);
  return settled;
}

/** The page has a socket that works, and shows that it is connected. */
async function isBack(world, page, ms) {
  const works = () => [...world.sockets].some((it) => it.readyState === 1 && !it.isDead);
  assert.ok(
    await world.run(ms, () => works() && page.state === 'connected'),
    `not back in ${ms} ms`,
  );
  assert.equal(await within(world, 500, page.write(), 'a put'), 'ok');
}

/** Nothing that the work does may cost the socket, or be shown. */
async function isUnnoticed(world, page, work) {
  const before = [world.attempts, page.states.length];
  await work();
  assert.deepEqual([world.attempts, page.states.length], before);
}

async function outage(world, page, line) {
  world.setLine(line);
  await world.run(world.between(0, 40_000));
  if (world.random() < 0.5) assert.notEqual(await within(world, 7500, page.write(), 'a put'), 'ok');
  world.setLine('good');
}

const INCIDENTS = {
  async 'a closed lid'(world, page) {
    world.setLine('silent');
    world.sleptMs += world.between(10_000, 1e7);
    world.setLine('good');
    if (world.random() < 0.5) await isBack(world, page, 2000);
    else assert.equal(await within(world, 2000, page.write(), 'a put'), 'ok');
  },

  async 'a suspension with an unread message'(world, page) {
    world.setLine('silent');
    world.sleptMs += 60_000;
    world.setLine('good');
    online();
    for (const socket of world.sockets) socket.onmessage({ data: '' });
    await isBack(world, page, 4500);
  },

  async 'a frozen tab'(world, page) {
    world.setLine('silent');
    world.now += world.between(10_000, 1e6);
    world.setLine('good');
    await isBack(world, page, 2000);
  },

  async 'a change of network, with an event'(world, page) {
    await outage(world, page, world.random() < 0.7 ? 'silent' : 'cut');
    (world.random() < 0.5 ? online : visible)();
    await isBack(world, page, 2000);
  },

  async 'an event just after the socket has died'(world, page) {
    world.setLine('silent');
    world.setLine('good');
    online();
    assert.equal(await within(world, 2000, page.write(), 'a put'), 'ok');
  },

  async 'an outage without an event'(world, page) {
    await outage(world, page, world.random() < 0.7 ? 'silent' : 'cut');
    await isBack(world, page, world.offersRest ? 25_000 : 15_000);
  },

  async 'a rest'(world, page) {
    await world.run(10_000);
    const before = world.messages;
    await isUnnoticed(world, page, () => world.run(100_000));
    assert.equal(world.messages - before <= 20, world.offersRest);
    await isUnnoticed(world, page, async () => {
      visible();
      await world.run(10_000);
    });
  },

  async 'a put into a dead socket'(world, page) {
    world.setLine('silent');
    world.setLine('good');
    const write = page.write();
    await isBack(world, page, 4000);
    assert.equal(await within(world, 7000, write, 'a put'), 'unknown');
  },

  async 'a slow line'(world, page) {
    world.tripMs = world.between(300, 900);
    await isUnnoticed(world, page, async () => {
      visible();
      assert.equal(await within(world, 2500, page.write(), 'a put'), 'ok');
      await world.run(20_000);
    });
    world.tripMs = 50;
  },

  async 'a busy line'(world, page) {
    const ms = world.between(500, 1900);
    await isUnnoticed(world, page, async () => {
      for (const socket of world.sockets) socket.download(2, ms);
      await world.run(world.between(ms, 2 * ms));
      visible();
      assert.equal(await within(world, 7000, page.write(), 'a put'), 'ok');
      await world.run(5000);
    });
  },

  async 'a backlog on the line'(world, page) {
    const [attempts, pieces, ms] = [world.attempts, 20, world.between(500, 2500)];
    const end = world.now + pieces * ms;
    for (const socket of world.sockets) socket.download(pieces, ms);
    assert.ok(await world.run(ms + 4100, () => page.state === 'catching-up'));
    assert.ok(!(await world.run(end - world.now - 1, () => page.state !== 'catching-up')));
    await isBack(world, page, 2000);
    assert.equal(world.attempts, attempts);
  },

  async 'a relay that is cut off from the leader'(world, page) {
    for (const socket of world.sockets) socket.loseLeader();
    assert.ok(await world.run(6000, () => page.state === 'offline'));
    await isBack(world, page, 16_000);
  },

  async 'a handshake that takes longer than the first attempt'(world, page) {
    world.tripMs = world.between(2600, 4000);
    world.setLine('cut');
    world.setLine('good');
    assert.ok(await world.run(20_000, () => [...world.sockets].some((it) => it.readyState === 1)));
    world.tripMs = 50;
    world.setLine('cut');
    world.setLine('good');
    await isBack(world, page, 15_000);
  },

  async 'a restart of the cluster'(world, page) {
    world.isClusterUp = false;
    for (const socket of world.sockets) socket.end(1001);
    const write = page.write();
    const downMs = world.between(0, 12_000);
    await world.run(downMs);
    world.isClusterUp = true;
    const outcome = await within(world, 7500, write, 'a put');
    if (downMs < 1500) assert.equal(outcome, 'ok');
    assert.notEqual(outcome, 'unknown');
    await isBack(world, page, 5000);
  },

  async 'a switch of tabs'(world, page) {
    const shown = page.states.length;
    await within(world, 1000, page.switchTab(), 'the move');
    assert.equal(await within(world, 1000, page.write(), 'a put'), 'ok');
    await world.run(6000);
    assert.equal(page.states.length, shown);
  },

  async 'a switch of tabs on a silent line'(world, page) {
    world.setLine('silent');
    await within(world, 1000, page.switchTab(), 'the move');
    assert.ok(await world.run(5100, () => page.state !== 'connected'));
    world.setLine('good');
    await isBack(world, page, 15_000);
  },

  async 'a removal'(world, page) {
    world.firstMember += 1;
    for (const socket of world.sockets) socket.end(CloseCode.Uninvited);
    const shown = page.states.length;
    assert.equal(await within(world, 10_000, page.write(), 'a put'), 'ok');
    assert.ok(page.states.slice(shown).includes('removed'));
    // A relay that turns a member away does not prove its removal.
    assert.equal(page.hadCopy.at(-1), true);
    await isBack(world, page, 0);
  },

  async 'a removal that the cluster tells, and a login'(world, page) {
    const last = page.user;
    page.user = ['', 'ann', 'bo'][Math.floor(3 * world.random())];
    page.haltAsRemoved();
    await world.run(world.between(0, 100));
    const outcome = await within(world, 10_000, page.write(last), 'a put');
    assert.equal(outcome, page.user === last ? 'ok' : 'not sent');
    assert.equal(page.hadCopy.at(-1), false);
    await isBack(world, page, 2000);
  },
};

test('a guest is back in time after each incident, and knows what it has not sent', async () => {
  const played = new Set();
  const days = process.env.KVORUM_SEED ? 1 : DAYS;
  for (const seed of seeds(20).flatMap((it) =>
    Array.from({ length: days }, (_, n) => it * days + n),
  )) {
    const world = new World(seed, seed % 4 > 0);
    const page = new Page(world);
    await within(world, 2000, page.open(), 'the first start');
    for (let count = 0; count < INCIDENTS_A_DAY; count += 1) {
      const names = Object.keys(INCIDENTS);
      const name = names[Math.floor(world.random() * names.length)];
      played.add(name);
      await world.run(world.between(13_000, 20_000));
      await INCIDENTS[name](world, page).catch((error) => {
        error.message = `seed ${seed}, ${name}: ${error.message}`;
        throw error;
      });
    }
    await within(world, 1000, page.close(), 'the close');
  }
  if (days > 1) assert.equal(played.size, Object.keys(INCIDENTS).length);
});

test('a guest that moves to another tab gives back each call that would wait', async () => {
  const world = new World(1, true);
  const page = new Page(world);
  await within(world, 2000, page.open(), 'the first start');
  world.setLine('cut');
  assert.ok(await world.run(1000, () => page.state === 'connecting'));
  const waiting = page.write();
  await world.run(100);
  // The member has not refused this one yet.
  const onItsWay = page.write();
  page.releaseCalls();
  const writes = Promise.all([waiting, onItsWay, page.write()]);
  assert.deepEqual(await within(world, 100, writes, 'the release'), Array(3).fill('not sent'));
  await within(world, 1000, page.close(), 'the close');
});
