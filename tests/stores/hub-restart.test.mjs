// A Durable Object opens its socket to a hub again, although Cloudflare's timers drop fractions of a
// millisecond, and its clock then waits for them.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { REAL_TIME, useTimers } from '../../worker/package/client/time.js';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';
import { Workerd } from '../lib/workerd.mjs';

/** An object whose clock has stopped never answers. */
const ATTEMPT_MS = 2000;

scene('an object serves again after its hub has restarted', async (stage) => {
  const hub = await stage.hub();
  stage.nodes(hub, ['2', '3']);
  const relay = `${hub.url.replace('http', 'ws')}/relay`;
  const workerd = stage.ends(await Workerd.start({ KVORUM_RELAY: relay, KVORUM_OBJECTS: '1' }));
  await workerd.serves('1');

  await hub.kill();
  await hub.start();

  const put = { key: btoa('k'), value: btoa('after the restart') };
  await until('the object to write', async () => {
    const request = {
      method: 'POST',
      body: JSON.stringify(put),
      signal: AbortSignal.timeout(ATTEMPT_MS),
    };
    return (await fetch(`${workerd.url}/v3/kv/put`, request)).ok;
  });
  const { kvs } = await workerd.serves('1', 'k');
  assert.equal(kvs[0].value, put.value);
});

test('the timers of clients and stores round their delays up', () => {
  const delays = [];
  useTimers({ now: () => 0, setTimeout: (_, ms) => delays.push(ms), clearTimeout() {} });
  REAL_TIME.setTimeout(() => {}, 0.4);
  REAL_TIME.setPause(() => {}, 50.5);
  assert.deepEqual(delays, [1, 51]);
});
