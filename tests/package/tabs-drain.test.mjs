// How long the tab with the members waits for their calls, before it hands them over.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { Term } from '../../worker/package/browser/sharing/term.js';

/** The ticks after which a term closes members that never answer this request. */
async function ticksUntilClosed(request) {
  let isClosed = false;
  const members = { call: () => new Promise(() => {}), close: () => (isClosed = true) };
  const locks = { request: () => new Promise(() => {}) };
  const term = new Term('term', members, { dir: 'd', locks, send() {} });
  term.receive({ from: 'tab', id: 1, ...request });
  term.stop();
  for (let ticks = 0; ticks < 60; ticks += 1) {
    await setImmediate();
    if (isClosed) return ticks;
    term.tick();
  }
  return Infinity;
}

test('a switch of tabs waits longer for a write of a guest than for a lock', async () => {
  assert.equal(await ticksUntilClosed({ path: '/v3/kv/put', author: '' }), 5);
  assert.equal(await ticksUntilClosed({ path: '/v3/lock/lock' }), 3);
});
