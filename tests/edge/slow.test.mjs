// Clients of Durable Objects that read events more slowly than the cluster creates them.

import assert from 'node:assert/strict';
import { connect } from 'node:net';

import { scene } from '../browser/lib/scene.mjs';
import { until } from '../browser/lib/until.mjs';
import { Workerd } from './workerd.mjs';

// Patches the limit on a client's send buffer from 16 MiB to 64 KiB.
const LIMIT = { 'services.js': ['16 * 1024 * 1024', '64 * 1024'] };
const CREATE = JSON.stringify({ create_request: { key: btoa('k') } });
// More data than the sockets can buffer.
const PUTS = 14;
const VALUE = Buffer.alloc(1024 * 1024, 'x').toString('base64');

const REQUESTS = {
  HTTP: [`Content-Length: ${CREATE.length}`, '', CREATE],
  WebSocket: [
    'Connection: Upgrade', 'Upgrade: websocket', 'Sec-WebSocket-Version: 13',
    'Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==', '', '',
  ],
};

/** Encodes a short WebSocket text frame. Clients must mask frames; this mask is all zeros. */
const message = (text) => Buffer.concat([
  Buffer.from([0x81, 0x80 + text.length, 0, 0, 0, 0]), Buffer.from(text),
]);

/** Opens a watch whose client reads nothing until `resume`. */
async function watch(port, protocol) {
  const socket = connect(port, '127.0.0.1');
  const method = protocol === 'HTTP' ? 'POST' : 'GET';
  const head = [`${method} /v3/watch HTTP/1.1`, 'Host: localhost', ...REQUESTS[protocol]];
  socket.write(head.join('\r\n'));
  const client = { socket, received: '' };
  socket.on('data', (bytes) => {
    client.received = (client.received + bytes.toString('latin1')).slice(-1000);
  });
  if (protocol === 'WebSocket') {
    await until('the socket', () => client.received.includes('101'));
    socket.write(message(CREATE));
  }
  await until('the watch', () => client.received.includes('"created":true'));
  socket.pause();
  return client;
}

scene('a watch that is read too slowly ends with an error', async (stage) => {
  const workerd = stage.ends(await Workerd.start({ KVORUM_MEMBERS: '1' }, LIMIT));
  await workerd.serves('1');
  const watches = await Promise.all(Object.keys(REQUESTS).map((name) => watch(workerd.port, name)));
  for (const { socket } of watches) stage.ends({ end: () => socket.destroy() });
  for (let put = 0; put < PUTS; put += 1) {
    await workerd.ask('/v3/kv/put', { key: btoa('k'), value: VALUE });
  }
  for (const client of watches) {
    client.socket.resume();
    await until('the final error', () => client.received.includes('is read too slowly'));
  }
  assert.equal((await workerd.serves('1', 'k')).kvs[0].version, `${PUTS}`, 'every put must be applied');
});
