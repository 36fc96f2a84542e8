// `open({ listen })` takes any `:authority`, and ordinary connections reach Node unchanged.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, createServer } from 'node:net';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';

import { need } from '../lib/env.mjs';
import { kvorum, project } from './installed.mjs';

const installed = (name) => import(pathToFileURL(join(project.dir, 'node_modules/kvorum', name)));
const { admit, isAddress } = await installed('node/authority.js');
const { Rewriter } = await installed('node/frames.js');

const BOUNDED = { timeout: 120_000 };
const LIST = '#initially=[http://127.0.0.1:2379;http://127.0.0.1:2380]';
const RANGE = '/etcdserverpb.KV/Range';
/** A gRPC message with the `RangeRequest` for the key `a`. */
const GET_A = Buffer.from([0, 0, 0, 0, 3, 10, 1, 97]);
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const [DATA, HEADERS, RESET, SETTINGS, PING, GOAWAY, CONTINUATION] = [0, 1, 3, 4, 6, 7, 9];
const [ACK, END_STREAM, END_HEADERS, PADDED, PRIORITY] = [1, 1, 4, 8, 32];

const bytes = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part, 'latin1')));
const string = (text) => bytes([text.length], text);

function frame(type, flags, stream, payload = '') {
  const head = [0, payload.length >> 8, payload.length & 0xff, type, flags, 0, 0, 0, stream];
  return bytes(head, payload);
}

const HELLO = bytes(PREFACE, frame(SETTINGS, 0, 0));
/** The `HEADERS` frame of a range request, with this encoded `:authority`. */
const headers = (authority) =>
  frame(HEADERS, END_HEADERS, 1, bytes([0x83, 0x86, 4], string(RANGE), authority));

async function server(t) {
  const etcd = await kvorum.open({ listen: 'http://127.0.0.1:0' });
  t.after(() => etcd.close());
  await etcd.put('a', 'the value');
  return etcd;
}

function session(t, etcd) {
  const client = connectHttp2(etcd.url).on('error', () => {});
  t.after(() => client.destroy());
  return client;
}

/** Makes a call, and returns the bytes of its answer as text. */
async function call(client, authority, path = RANGE, body = GET_A) {
  const stream = client.request({ ':method': 'POST', ':path': path, ':authority': authority });
  return Buffer.concat(await stream.end(body).toArray()).toString('latin1');
}

/** The frames that arrive at a socket, until it is closed. */
async function* framesOf(socket) {
  let rest = Buffer.alloc(0);
  for await (const received of socket) {
    rest = Buffer.concat([rest, received]);
    while (rest.length >= 9 && rest.length >= 9 + rest.readUIntBE(0, 3)) {
      const payload = rest.subarray(9, 9 + rest.readUIntBE(0, 3));
      yield { type: rest[3], flags: rest[4], payload };
      rest = rest.subarray(9 + payload.length);
    }
  }
}

test('an authority may have any bytes, and overflow the table', BOUNDED, async (t) => {
  const client = session(t, await server(t));
  // Node's client writes a value in Huffman code if that is shorter, as it is with these letters.
  const odd = Array.from({ length: 223 }, (_, n) => `/aaaaaaaaaaaa${String.fromCharCode(33 + n)}`);
  const long = [126, 127, 128, 254, 255, 256, 20_000].map((length) => '/'.padEnd(length, 'a'));
  for (const authority of [LIST, ...odd, 'a:1', '/run/an etcd.sock', ...long, LIST]) {
    // The second request refers to the entries of the table that the first one has added.
    for (const turn of [1, 2]) {
      assert.match(await call(client, authority), /the value/, `${turn}: ${authority}`);
    }
  }
});

test('a client may wait for settings, or ping, before its first request', BOUNDED, async (t) => {
  const etcd = await server(t);
  const waits = [
    (client) => once(client, 'remoteSettings'),
    (client) => once(client, 'localSettings'),
    (client) => once(client, 'connect').then(() => new Promise((resolve) => client.ping(resolve))),
  ];
  await Promise.all(
    waits.flatMap((wait) =>
      [LIST, 'a:1'].map(async (authority) => {
        const client = session(t, etcd);
        await wait(client);
        assert.match(await call(client, authority), /the value/);
        assert.match(await call(client, authority), /the value/);
      }),
    ),
  );
});

test('a rewritten connection takes large messages, and is closed', BOUNDED, async (t) => {
  const etcd = await server(t);
  const client = session(t, etcd);
  const value = 'v'.repeat(2 ** 20);
  const put = bytes([0, 0, 0x10, 0, 7, 10, 1, 97, 18, 0x80, 0x80, 0x40], value);
  await call(client, LIST, '/etcdserverpb.KV/Put', put);
  const answers = await Promise.all(Array.from({ length: 8 }, () => call(client, LIST)));
  assert.ok(answers.every((answer) => answer.includes(value)));
  await Promise.all([new Promise((resolve) => client.on('close', resolve)), etcd.close()]);
});

test('a list or a replaced value is no address for the member list', () => {
  const addresses = ['etcd.example:1', 'localhost', '[::1]:2379'];
  const others = ['%%%', 'a:1,b:2', 'run%2Fetcd.sock', '', undefined];
  assert.deepEqual([...addresses, ...others].filter(isAddress), addresses);
});

test('Node refuses broken frames, and goes on serving', BOUNDED, async (t) => {
  const etcd = await server(t);
  const broken = [
    bytes('PRI', 'x'.repeat(30)),
    bytes(HELLO, [0xff, 0xff, 0xff, HEADERS, 0, 0, 0, 0, 1]),
    bytes(HELLO, frame(HEADERS, END_HEADERS | PADDED | PRIORITY, 1, [200])),
    bytes(HELLO, frame(HEADERS, END_HEADERS | PADDED, 1)),
    ...[
      [9, 47],
      [0x81, 0x60],
      [0x7f, 255, 255, 255, 255, 255, 1],
    ].map((value) => bytes(HELLO, headers([0x41, ...value]))),
    bytes(HELLO, headers(bytes([0x41], string(LIST))), [0xff, 0xff, 0xff, DATA, 0, 0, 0, 0, 1]),
  ];
  for (const input of broken) {
    const socket = connect(new URL(etcd.url).port, '127.0.0.1');
    socket.write(input);
    // The loop ends with a refusal, or when the server hangs up.
    for await (const { type } of framesOf(socket)) {
      assert.notEqual(type, DATA);
      if (type === GOAWAY || type === RESET) break;
    }
  }
  assert.match(await call(session(t, etcd), LIST), /the value/);
});

test('only an odd first request costs a connection its own socket', BOUNDED, async (t) => {
  const listener = createServer({ pauseOnConnect: true }).listen(0, '127.0.0.1');
  t.after(() => listener.close());
  await once(listener, 'listening');
  /** Whether the server gets the socket itself. Checks the bytes that it gets. */
  async function isDirect(authority, expected, waitsForSettings) {
    const client = connect(listener.address().port, '127.0.0.1');
    const [socket] = await once(listener, 'connection');
    t.after(() => [client, socket].forEach((end) => end.destroy()));
    const [request, begun] = [headers(bytes([0x41], string(authority))), [0, 0, 8, PING]];
    // The test delivers the bytes itself and all in one turn, so that no timer can come between.
    const connection = await new Promise((resolve) => {
      admit(socket, resolve);
      const pieces = waitsForSettings
        ? [HELLO, request, bytes(frame(SETTINGS, ACK, 0), begun)]
        : [bytes(HELLO, request, begun)];
      for (const piece of pieces) socket.emit('data', piece);
    });
    const passed = [HELLO, headers(bytes([0x41], string(expected)))];
    assert.deepEqual(connection.read(), bytes(...passed, connection === socket ? begun : []));
    return connection === socket;
  }
  for (const waitsForSettings of [false, true]) {
    assert.equal(await isDirect('[::1]:2379', '[::1]:2379', waitsForSettings), true);
    assert.equal(await isDirect('a/b', '%%%', waitsForSettings), false);
  }
});

test('the field is replaced in each of its forms, however the bytes arrive', () => {
  const connection = (value, isPadded) =>
    bytes(
      HELLO,
      ...[[0x41], [0x01], [0x11], bytes([0x40], string(':authority'))].map((name) =>
        frame(HEADERS, END_HEADERS, 1, bytes([0x3f, 0xe1, 0x1f, 0x83], name, value, [0x86])),
      ),
      frame(DATA, END_STREAM, 1, headers(bytes([0x41], string('a/b')))),
      isPadded
        ? frame(HEADERS, PADDED | PRIORITY, 3, bytes([2, 0, 0, 0, 0, 16, 0x41], value, [0, 0]))
        : frame(HEADERS, PRIORITY, 3, bytes([0, 0, 0, 0, 16, 0x41], value)),
      frame(CONTINUATION, END_HEADERS, 3, [0x86]),
    );
  // Both values are `a/a`.
  for (const value of [string('a/a'), [0x82, 0x1b, 0x03]]) {
    const input = connection(value, true);
    for (let size = 1; size <= input.length; size += 1) {
      const [rewriter, output] = [new Rewriter(), []];
      for (let at = 0; at < input.length; at += size) {
        output.push(rewriter.push(input.subarray(at, at + size)));
      }
      assert.deepEqual(bytes(...output), connection(string('%%%'), false), `pieces of ${size}`);
    }
  }
});

test('Deno takes any authority too', BOUNDED, async () => {
  const deno = [need('DENO'), 'run', '--quiet', '--node-modules-dir=manual', '--allow-all'];
  assert.equal(
    await project.run(
      `
    import { Buffer } from 'node:buffer';
    import { once } from 'node:events';
    import { connect } from 'node:http2';
    import { open } from 'kvorum';
    const etcd = await open({ listen: 'http://127.0.0.1:0' });
    await etcd.put('a', 'the value');
    for (const authority of ['a:1', '${LIST}']) {
      const client = connect(etcd.url);
      await once(client, 'remoteSettings');
      const headers = { ':method': 'POST', ':path': '${RANGE}', ':authority': authority };
      const answer = await client.request(headers).end(Buffer.from([${[...GET_A]}])).toArray();
      console.log(Buffer.concat(answer).includes('the value'));
      client.destroy();
    }
    await etcd.close();
  `,
      deno,
    ),
    'true\ntrue\n',
  );
});
