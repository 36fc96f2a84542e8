// Large messages on a store's socket, which go in pieces.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';

import { Assembly, piecesOf } from '../../worker/package/client/pieces.js';
import { Uploads } from '../../worker/package/cloudflare/store/uploads.js';
import { startRooms } from '../lib/rooms.mjs';
import { LONG, scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

/** The longer of these takes more than a call's deadline, and the shorter more than a socket's silence. */
const BYTES = LONG ? 1_570_000 : 400_000;

scene('a large put and a large read at 400 kbit/s are sent once', async (stage) => {
  const { stores, page, sockets } = await startRooms(stage);
  const value = new Uint8Array(randomBytes(BYTES));
  await (await page('a')).etcd.put('down', value);
  const slowly = async (work) => {
    const { etcd, network } = await page('a', { delay: () => 150 });
    network.bytesPerMs = 50;
    const lease = await etcd.lease(10);
    await Promise.all([work(etcd), etcd.put('small', '')]);
    assert.ok(!lease.signal.aborted, 'renewals pass the transfer');
  };
  await Promise.all([
    slowly((etcd) => etcd.put('up', value)),
    slowly(async (etcd) => {
      for await (const [kv] of etcd.live('down', { bytes: true }))
        return assert.deepEqual(kv.value, value);
    }),
    slowly((etcd) => etcd.get('down')),
  ]);
  const [kv] = (await (await stores.connect('a')).get('up', { bytes: true })).kvs;
  assert.deepEqual([kv.value, kv.version, sockets.length], [value, 1, 4]);
});

scene('a put is sent again if the store has slept between its pieces', async (stage) => {
  const { stores, page, sockets } = await startRooms(stage);
  const { etcd, network } = await page('a');
  network.bytesPerMs = 50;
  const put = etcd.put('k', randomBytes(1_000_000));
  await until('a piece', () => sockets[0]?.heard.includes('{"result":[]}'));
  await stores.act('doze', 'a');
  network.bytesPerMs = Infinity;
  assert.deepEqual([await put, sockets.length], [{ revision: 2 }, 2]);
});

test('pieces keep characters whole', () => {
  const [message, assembly] = [`x${'😀'.repeat(40_000)}`, new Assembly()];
  const results = [...piecesOf(message)].map((piece) => assembly.add(piece.toWellFormed()));
  assert.deepEqual(results, [undefined, undefined, message]);
});

test('a sender that trickles keeps no memory from others', (t) => {
  t.mock.timers.enable({ apis: ['Date'] });
  const [uploads, closed] = [new Uploads(), []];
  const send = (name, pieces) => {
    const connection = { close: () => closed.push(name) && uploads.drop(connection) };
    for (const piece of pieces) uploads.add(connection, piece);
  };
  for (const name of 'abcde') {
    send(name, [...piecesOf('x'.repeat(4_000_000))].slice(0, -1));
    t.mock.timers.tick(1000);
  }
  assert.equal(closed.join(''), 'a');
  t.mock.timers.tick(30_000);
  assert.throws(() => send('f', ['#0/100000 x']), /piece/);
  assert.equal(closed.join(''), 'abcde');
  assert.throws(() => send('g', piecesOf('x'.repeat(5_000_000))), { code: 8 });
});
