// Large messages on a store's socket, which go in pieces.

import assert from 'node:assert/strict';
import { randomBytes } from 'node:crypto';
import { test } from 'node:test';

import { Assembly, piecesOf } from '../../worker/package/client/pieces.js';
import { Uploads } from '../../worker/package/cloudflare/store/uploads.js';
import { startRooms, view } from '../lib/rooms.mjs';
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
    slowly((etcd) =>
      Promise.all(Array.from({ length: 30 }, () => etcd.put('many', randomBytes(24_400)))),
    ),
  ]);
  const [kv] = (await (await stores.connect('a')).get('up', { bytes: true })).kvs;
  assert.deepEqual([kv.value, kv.version, sockets.length], [value, 1, 5]);
});

scene('a put goes on if its store is evicted between its pieces', async (stage) => {
  const { stores, page, sockets } = await startRooms(stage);
  const { etcd, network } = await page('a');
  network.bytesPerMs = 50;
  const put = etcd.put('k', randomBytes(1_000_000));
  await until('a piece', () => sockets[0]?.heard.includes('{"result":[]}'));
  await stores.act('doze', 'a');
  network.bytesPerMs = Infinity;
  assert.deepEqual([await put, sockets.length], [{ revision: 2 }, 1]);
});

scene('an upload goes on where its last socket has ended', async (stage) => {
  const { stores, page, sockets } = await startRooms(stage);
  const { etcd, network } = await page('a', {
    token: () => stores.token('a', 'write', { ttl: 4 }),
  });
  const value = new Uint8Array(randomBytes(BYTES));
  network.bytesPerMs = 50;
  const answers = await Promise.all([etcd.put('k', value), etcd.increment('n')]);
  assert.deepEqual(answers, [{ revision: 2 }, 1]);
  assert.ok(sockets.length > 1);
  assert.deepEqual(
    (await (await stores.connect('a')).get('k', { bytes: true })).kvs[0].value,
    value,
  );
});

scene(
  'after a break, a view draws no missed version, and reads again only if that is less',
  async (stage) => {
    const { stores, page, sockets } = await startRooms(stage);
    const [{ etcd, network }, admin] = [await page('a'), await stores.connect('a')];
    const [busy, quiet] = [view(etcd, 'busy'), view(etcd, 'quiet')];
    await Promise.all([busy.shows(''), quiet.shows('')]);
    Object.assign(network, { isDown: true }).cut();
    await admin.put('quiet', 'new');
    for (let count = 0; count < 60; count += 1) await admin.put('busy', 'x'.repeat(50_000));
    await admin.put('busy', 'new');
    network.isDown = false;
    await Promise.all([busy.shows('new'), quiet.shows('new')]);
    assert.equal(busy.seen.length, 2);
    assert.equal(
      sockets
        .at(-1)
        .sent.join()
        .match(/kv\/range/g).length,
      1,
    );
  },
);

test('pieces keep characters whole', () => {
  const [message, assembly] = [`x${'😀'.repeat(40_000)}`, new Assembly()];
  const results = [...piecesOf(message)].map((piece) => assembly.add(piece.toWellFormed()));
  assert.deepEqual(results, [undefined, undefined, message]);
});

test('a sender that trickles keeps no memory from others', (t) => {
  t.mock.timers.enable({ apis: ['Date'] });
  const uploads = new Uploads();
  const pieces = (length) => [...piecesOf('[{"id":1,'.padEnd(length))];
  const send = (name, some) => some.forEach((piece) => uploads.add(name, piece));
  const kept = () => [...'abcdef'].filter((name) => uploads.of(name)).join('');
  for (const name of 'abcde') {
    send(name, pieces(4_000_000).slice(0, -1));
    t.mock.timers.tick(1000);
  }
  uploads.onWholeMessage('c');
  assert.equal(kept(), 'bde');
  t.mock.timers.tick(30_000);
  send('f', pieces(50_000).slice(0, 1));
  assert.equal(kept(), 'f');
  assert.throws(() => send('f', ['#0/100000 x']), /piece/);
  assert.throws(() => send('f', pieces(5_000_000)), { code: 8 });
});
