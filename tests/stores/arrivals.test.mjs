// The order of a Worker's writes, in simulated time: calls are delayed, lost and left unanswered, the
// requests that have made them end, and the object restarts.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { seededRandom } from '../../worker/package/client/time.js';
import { Arrivals } from '../../worker/package/cloudflare/store/arrivals.js';
import { ARRIVAL_MS, Sequence } from '../../worker/package/cloudflare/store/sequence.js';
import { seeds } from '../lib/seeds.mjs';

const WRITES = 40;
const never = new Promise(() => {});

class Time {
  now = 0;
  #timers = new Set();

  setTimeout(then, ms) {
    const timer = { then, at: this.now + ms };
    this.#timers.add(timer);
    return timer;
  }

  sleep(ms) {
    return new Promise((resolve) => this.setTimeout(resolve, ms));
  }

  async run() {
    for (await new Promise(setImmediate); this.#timers.size > 0; await new Promise(setImmediate)) {
      const next = [...this.#timers].reduce((one, other) => (other.at < one.at ? other : one));
      this.#timers.delete(next);
      this.now = next.at;
      next.then();
    }
  }
}

/** `faults` has the probability of each fault, for each call. Returns the writes in the order of their calls. */
async function play(seed, faults) {
  const random = seededRandom(`${seed}`);
  const happens = (fault) => random() < (faults[fault] ?? 0);
  const time = new Time();
  Date.now = () => time.now;
  const start = () => ({ arrivals: new Arrivals(time), calls: [] });
  let object = start();
  const applied = [];

  const writes = Array.from({ length: WRITES }, (_, index) => ({ index, calls: 0 }));

  /** Makes the first call of a write, or a follow-up. */
  async function call(place, method) {
    const write = writes[place.number - 1];
    write.calls += 1;
    if (happens('over')) write.overAt = time.now;
    if (time.now >= write.overAt) await never;
    write.wasSent = true;
    await time.sleep(!write.hasStream && happens('repeated') ? random() ** 4 * ARRIVAL_MS : 0);
    if (happens('lost')) throw new Error('lost');
    if (happens('restart')) {
      for (const fail of object.calls) fail(new Error('restarted'));
      object = start();
    }
    const running = object;
    const begin = async () => (running === object && applied.push(write.index), { code: 0 });
    const answer = await new Promise((resolve, reject) => {
      running.calls.push(reject);
      running.arrivals[method](place, begin, write).then(resolve);
    });
    await time.sleep(20 * random());
    return time.now >= write.overAt ? never : answer;
  }

  const sequence = new Sequence((place) => call(place, 'followUp'));
  let at = 0;
  for (const write of writes) {
    write.hasStream = happens('stream');
    at += random() < 0.8 ? 0 : 1000 * random() * (faults.slowness ?? 1);
    write.overAt = at + (faults.requestMs ?? Infinity);
    time.setTimeout(async () => {
      const calledAt = time.now;
      const sent = sequence.send('puts', (place) => call(place, 'admit'));
      write.outcome = await sent.catch((error) => error);
      write.ms = time.now - calledAt;
    }, at);
  }
  await time.run();

  assert.deepEqual(
    applied,
    [...new Set(applied)].sort((a, b) => a - b),
    `seed ${seed}`,
  );
  for (const write of writes) {
    const { index, overAt, outcome } = write;
    write.isApplied = applied.includes(index);
    assert.ok(outcome || overAt < Infinity, `seed ${seed}: write ${index} has not ended`);
    if (outcome?.code === 0 || /nothing was written/.test(outcome?.text))
      assert.equal(write.isApplied, outcome.code === 0, `seed ${seed}, write ${index}`);
  }
  return writes;
}

const SEEDS = seeds(10).flatMap((seed) => Array.from({ length: 40 }, (_, n) => `${seed}.${n}`));

test('without faults each write takes one call, and waits for none', async () => {
  for (const { calls, ms } of await play(1, {})) assert.ok(calls === 1 && ms <= 20);
});

test('writes that the platform repeats all succeed, in their order', async () => {
  for (const seed of SEEDS) {
    for (const { outcome } of await play(seed, { repeated: 0.1 }))
      assert.equal(outcome.code, 0, `seed ${seed}`);
  }
});

test('no fault changes the order, or leaves a write without an outcome', async () => {
  for (const seed of SEEDS)
    await play(seed, { repeated: 0.2, lost: 0.05, restart: 0.02, over: 0.02, stream: 0.05 });
});

test('a call that has failed holds later ones back only for a moment', async () => {
  for (const seed of SEEDS) {
    for (const { ms } of await play(seed, { lost: 0.1 }))
      assert.ok(ms < ARRIVAL_MS / 2, `seed ${seed}`);
  }
});

test('requests that end while their writes wait lose none that has arrived', async () => {
  for (const seed of SEEDS) {
    const writes = await play(seed, { over: 0.03, requestMs: 2500, slowness: 5 });
    const sent = writes.filter(({ wasSent }) => wasSent);
    assert.ok(sent.length > 30 && sent.every(({ isApplied }) => isApplied), `seed ${seed}`);
  }
});

test('a write without a number is refused, and its Worker is told to redeploy', async () => {
  for (const place of [undefined, { client: 'a', lane: 'put' }]) {
    const { code, text } = await new Arrivals().admit(place, assert.fail);
    assert.equal(code, 9);
    assert.match(text, /redeploy it; nothing was written/);
  }
});
