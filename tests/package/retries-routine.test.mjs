// A watch that is told to come back with a new token or socket does so before those have expired too.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Retries, routine } from '../../worker/package/client/retries.js';

/** The pauses after these errors, at the end of an outage of ten minutes. */
function pausesAfter(errors) {
  const pauses = [];
  let now = 0;
  const time = { now: () => now, random: () => 1, setPause: (_, ms) => pauses.push(ms) };
  const retries = new Retries(time, {});
  const fail = (error) => retries.after(error, undefined, () => {});
  for (; now < 600_000; now += pauses.pop()) fail(new Error('no network'));
  errors.forEach(fail);
  return pauses;
}

const outdated = () => routine(new Error('the socket has reached its age'));

test('after a long outage, a new connection is tried at once', () => {
  assert.deepEqual(pausesAfter([outdated(), new Error('no network')]), [20, 15_000]);
});

test('a server that keeps asking for new connections gets two for each long pause', () => {
  assert.deepEqual(pausesAfter(Array.from({ length: 4 }, outdated)), [20, 15_000, 20, 15_000]);
});
