// A store's member may be evicted between two fragments of a watch's answer. No load does that
// reliably, so the test plays the member and the socket.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { Watches } from '../../worker/package/cloudflare/store/watches.js';

/** Resumes a watch from an attachment, and lets the member answer. Returns what its socket got. */
function wake(state, answers) {
  const socket = { state, sent: [], closedWith: undefined };
  const open = (path, hear) => ({
    say() {
      for (const answer of [{ created: true }, ...answers])
        hear({ code: 0, text: JSON.stringify(answer) });
    },
  });
  const connection = {
    caller: {},
    running: { services: { open } },
    save: (watches) => (socket.state = structuredClone(watches)),
    sendResult: (text) => socket.sent.push(text),
    close: ({ code }) => (socket.closedWith = code),
  };
  new Watches(connection, structuredClone(state)).resume();
  return socket;
}

test('a watch is resumed on its socket only between two answers', () => {
  const state = [{ id: '0', create: { fragment: true }, next: 7 }];
  const events = [{ kv: { mod_revision: '7' } }];
  const [first, last] = [{ events, fragment: true }, { events }];

  const cutOff = wake(wake(state, [first]).state, [first, last]);
  assert.deepEqual([cutOff.closedWith, cutOff.sent], [14, []]);

  const whole = wake(wake(state, [first, last]).state, []);
  assert.deepEqual([whole.closedWith, whole.state], [undefined, [{ ...state[0], next: 8 }]]);
});
