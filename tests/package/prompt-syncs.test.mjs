// Puts to a single member in memory share turns of the event loop, and never stop it.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { useTimers } from '../../worker/package/client/time.js';
import { PROMPT_SYNCS, withPromptSyncs } from '../../worker/package/host/prompt-syncs.js';
import { holdBetweenCalls } from '../../worker/package/node/hold.js';
import { NODE_TIMERS } from '../../worker/package/node/timers.js';
import { kvorum } from './installed.mjs';

const PUTS = 3000;

/** A clock that has just run an event, and a function that tells whether something runs without one. */
function afterEvent() {
  const [events, real] = [[], { now: 0 }];
  const clock = withPromptSyncs({ soon: (then) => events.push(then) }, () => real.now);
  clock.soon(() => {}, 'sync');
  events.pop()();
  const isPrompt = async (what) => {
    let hasRun = false;
    clock.soon(() => (hasRun = true), what);
    await new Promise(setImmediate);
    return hasRun;
  };
  return { events, real, isPrompt };
}

test('while the time stands still, only so many syncs run without an event', async () => {
  const { events, isPrompt } = afterEvent();
  for (let sync = 0; sync < PROMPT_SYNCS; sync += 1) assert.ok(await isPrompt('sync'));
  assert.equal(await isPrompt('sync'), false);
  events.pop()();
  assert.ok(await isPrompt('sync'));
});

test('jobs, ticks and the syncs after a millisecond wait for an event', async () => {
  const { events, real, isPrompt } = afterEvent();
  for (const what of ['work', 'tick']) assert.equal(await isPrompt(what), false);
  real.now = 0.99;
  assert.ok(await isPrompt('sync'));
  real.now = 1;
  assert.equal(await isPrompt('sync'), false);
  assert.equal(events.length, 3);
});

/** The most puts of one caller that are answered within one turn of the event loop. */
async function mostPutsInTurn(options) {
  const etcd = await kvorum.open(options);
  let [inTurn, most, immediate] = [0, 0, undefined];
  const turn = () => {
    inTurn = 0;
    immediate = setImmediate(turn);
  };
  turn();
  for (let put = 0; put < PUTS; put += 1) {
    await etcd.put('key', 'value');
    most = Math.max(most, (inTurn += 1));
  }
  clearImmediate(immediate);
  await etcd.close();
  return most;
}

test('puts of one caller share turns of the event loop, unless there is a seed', async () => {
  const most = await mostPutsInTurn({});
  assert.ok(most > 1 && most < PUTS / 10, `${most} puts in one turn`);
  assert.equal(await mostPutsInTurn({ seed: 1 }), 1);
});

test('calls that follow each other hold the process with one timer', (t) => {
  const [turns, timers] = [[], { started: 0, cleared: 0 }];
  t.after(() => useTimers(NODE_TIMERS));
  useTimers({
    setTimeout: () => (timers.started += 1),
    clearTimeout: () => (timers.cleared += 1),
    setImmediate: (then) => turns.push(then),
  });
  for (let call = 0; call < 10; call += 1) holdBetweenCalls()();
  const release = holdBetweenCalls();
  turns.pop()();
  assert.deepEqual(timers, { started: 1, cleared: 0 });
  release();
  turns.pop()();
  assert.deepEqual([timers, turns], [{ started: 1, cleared: 1 }, []]);
});
