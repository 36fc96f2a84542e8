// The rules by which a guest notices that it lags, and that its socket reaches no leader.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { watchContact } from '../../worker/package/client/copy.js';
import { REAL_TIME } from '../../worker/package/client/time.js';
import { ContactState } from '../../worker/package/host/contact-state.js';

const HEARTBEAT_BYTES = 1000;
const DATA_BYTES = 50_000;

const reportWith = (leader, others = []) => ({
  name: 'me',
  leader,
  peers: [{ name: 'a', link: 'Up' }, ...others.map((name) => ({ name, link: 'Down' }))],
  observers: ['me'],
  applied: 1n,
});

function connected() {
  const contact = new ContactState();
  contact.onOpen();
  contact.onReport(reportWith('a'));
  while (contact.probe) contact.onAnswer(contact.probe, true);
  assert.equal(contact.state, 'connected');
  return contact;
}

/** Returns the numbers of the ticks at which the socket is replaced. */
function run(contact, ticks, bytes) {
  const numbers = Array.from({ length: ticks }, (_, index) => index + 1);
  return numbers.filter(() => contact.tick(bytes) === 'replace socket');
}

test('an idle guest sends no probe, and keeps its socket', () => {
  const contact = connected();
  assert.deepEqual([run(contact, 300, 0), run(contact, 300, HEARTBEAT_BYTES)], [[], []]);
  assert.deepEqual([contact.state, contact.probe], ['connected', undefined]);
});

test('a guest that keeps up with much data stays connected', () => {
  const contact = connected();
  for (let count = 0; count < 10; count += 1) {
    run(contact, 3, DATA_BYTES);
    assert.equal(contact.state, 'connected');
    assert.ok(contact.probe);
    contact.onAnswer(contact.probe, true);
  }
});

test('a guest behind a backlog is connected only after a prompt answer', () => {
  const contact = connected();
  run(contact, 4, DATA_BYTES);
  assert.equal(contact.state, 'catching-up');
  contact.onAnswer(contact.probe, true);
  assert.equal(contact.state, 'lagging');
  contact.onAnswer(contact.probe, true);
  assert.equal(contact.state, 'connected');
});

test('a guest with a steady lag takes calls, until a probe fails or it wakes', () => {
  for (const doubt of [(it) => it.onAnswer(it.probe, false), (it) => it.wake()]) {
    const contact = connected();
    run(contact, 5, DATA_BYTES);
    for (let count = 0; count < 3; count += 1) {
      contact.onAnswer(contact.probe, true);
      run(contact, 5, DATA_BYTES);
      assert.deepEqual([contact.state, contact.takesCalls], ['lagging', true]);
    }
    doubt(contact);
    assert.deepEqual([contact.state, contact.takesCalls], ['catching-up', false]);
  }
});

test('a guest that wakes behind a backlog is catching up', () => {
  const contact = connected();
  contact.wake();
  run(contact, 3, DATA_BYTES);
  assert.equal(contact.state, 'catching-up');
});

test('a late answer counts on a line that is only slow', () => {
  const contact = connected();
  contact.wake();
  run(contact, 5, HEARTBEAT_BYTES);
  contact.onAnswer(contact.probe, true);
  assert.equal(contact.state, 'connected');
});

test('a socket without a leader is replaced after growing delays', () => {
  const contact = connected();
  contact.onReport(reportWith(null));
  assert.deepEqual(run(contact, 200, HEARTBEAT_BYTES), [15, 45, 105, 165]);
  contact.onReport(reportWith('a'));
  contact.onReport(reportWith(null));
  assert.deepEqual(run(contact, 20, 0), [15]);
  contact.onClose(1006);
  assert.deepEqual(run(contact, 200, 0), []);
});

test('a leader without a quorum keeps its guest only while it sends data', () => {
  const contact = connected();
  contact.onReport(reportWith('a', ['b', 'c']));
  contact.onAnswer(contact.probe, false);
  assert.deepEqual(run(contact, 100, DATA_BYTES), []);
  assert.deepEqual(run(contact, 20, HEARTBEAT_BYTES), [15]);
});

test('a guest in a tab of 0.5.0 is refused, until another tab runs it', () => {
  let heard;
  let contact;
  const transport = { stream: (path, request, listener) => (heard = listener) };
  watchContact(transport, REAL_TIME, undefined, (shown) => (contact = shown));
  heard.hear(true);
  assert.deepEqual([contact.state, contact.end.code], ['offline', 9]);
  assert.match(contact.end.message, /another tab .* before 0.6.0: reload it/);
  heard.hear({ state: 'connected' });
  assert.deepEqual(contact, { state: 'connected' });
});
