// Sends damaged frames of HTTP/2 to the rewriter of `:authority`, and some of them through it to
// Node's server. KVORUM_FUZZ_SECONDS goes on with further seeds.

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { createServer as createHttp2 } from 'node:http2';
import { connect, createServer } from 'node:net';
import { test } from 'node:test';

import { admit } from '../../worker/package/node/authority.js';
import { Rewriter } from '../../worker/package/node/frames.js';
import { seeds } from '../lib/seeds.mjs';
import { randomOf } from './tabs/lives.mjs';

const FUZZ_MS = 1000 * Number(process.env.KVORUM_FUZZ_SECONDS ?? 0);
/** The inputs of one seed, and those for each one that goes to a server. */
const [INPUTS, SERVE_EVERY] = [2000, 10];
const ROUND_MS = 120_000;
const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const [HEAD_BYTES, PAYLOAD_BYTES] = [9, 16_384];
const [DATA, HEADERS, SETTINGS, GOAWAY, CONTINUATION] = [0, 1, 4, 7, 9];
const [ACK, END_STREAM, END_HEADERS, PADDED, PRIORITY] = [1, 1, 4, 8, 32];
const EDGE_VALUES = [0, 1, 0x3f, 0x40, 0x7f, 0x80, 0xff];

const bytes = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part, 'latin1')));

/** Encoded fields of `:authority`. The last one, `/` and many `0`, outgrows its frame. */
const FIELDS = [
  '\x41\x03a:1',
  '\x41\x03a/b',
  '\x11\x05a:1 b',
  '\x40\x0a:authority\x82\x1b\x03',
  bytes('\x41\x7f\x49', '/'.repeat(200)),
  bytes('\x01\xff\x92\x4d\x60', Buffer.alloc(10_000 - 1), '\x01'),
];

/** A connection with a few requests, whose frames may be damaged before or after they get a head. */
function connectionOf(random) {
  const damaged = (data, odds) => (random(odds) === 0 ? mutated(data, random) : data);
  function frame(type, flags, stream, payload) {
    const body = damaged(payload, 4);
    const head = [0, body.length >> 8, body.length & 0xff, type, flags, 0, 0, 0, stream];
    return bytes(damaged(bytes(head), 30), body);
  }
  const frames = [PREFACE, frame(SETTINGS, 0, 0, bytes())];
  for (let stream = 1, last = 1 + 2 * random(3); stream <= last; stream += 2) {
    const flags = random(256) & (END_HEADERS | PADDED | PRIORITY);
    const field = FIELDS[random(FIELDS.length - (random(20) === 0 ? 0 : 1))];
    const payload = bytes(
      flags & PADDED ? [2] : [],
      flags & PRIORITY ? [0, 0, 0, 0, 16] : [],
      '\x83\x86\x44\x02/a',
      field,
      flags & PADDED ? [0, 0] : [],
    );
    frames.push(frame(HEADERS, flags, stream, payload));
    if (!(flags & END_HEADERS))
      frames.push(frame(CONTINUATION, END_HEADERS, stream, bytes('\x90')));
    frames.push(frame(DATA, END_STREAM, stream, payload));
    if (random(2) === 0) frames.push(frame(SETTINGS, ACK, 0, bytes()));
  }
  return damaged(bytes(...frames), 10);
}

function mutated(data, random) {
  const at = random(data.length + 1);
  const inserted = Array.from({ length: random(4) }, () =>
    random(2) === 0 ? random(256) : EDGE_VALUES[random(EDGE_VALUES.length)],
  );
  const removed = [inserted.length, random(4), data.length][random(3)];
  const result = bytes(data.subarray(0, at), inserted, data.subarray(at + removed));
  return random(2) === 0 ? result : mutated(result, random);
}

/** What a rewriter passes on and holds back, if the bytes arrive in pieces of this size. */
function rewritten(input, size) {
  const [rewriter, output] = [new Rewriter(), []];
  for (let at = 0; at < input.length; at += size) {
    output.push(rewriter.push(input.subarray(at, at + size)));
    assert.ok(rewriter.rest.length < HEAD_BYTES + PAYLOAD_BYTES, 'it holds back too much');
  }
  return { output: Buffer.concat([...output, rewriter.rest]), hasReplaced: rewriter.hasReplaced };
}

/** The frames without header fields, and all that follows a frame that is too large. */
function otherFrames(connection) {
  const frames = [];
  let rest = connection.subarray(PREFACE.length);
  while (rest.length >= HEAD_BYTES && rest.readUIntBE(0, 3) <= PAYLOAD_BYTES) {
    const frame = rest.subarray(0, HEAD_BYTES + rest.readUIntBE(0, 3));
    if (frame[3] !== HEADERS && frame[3] !== CONTINUATION) frames.push(frame);
    rest = rest.subarray(frame.length);
  }
  return [...frames, rest];
}

function check(input, random) {
  const { output, hasReplaced } = rewritten(input, input.length);
  const inPieces = rewritten(input, 1 + random(input.length > 1000 ? 1000 : 20));
  assert.deepEqual(inPieces.output, output, 'it depends on how the bytes arrive');
  assert.equal(hasReplaced, !output.equals(input));
  assert.deepEqual(otherFrames(output), otherFrames(input));
  assert.equal(rewritten(output, output.length).hasReplaced, false, 'the new value is refused');
  // Huffman's shortest code has five bits.
  assert.ok(output.length <= (8 / 5) * input.length, 'it grows too much');
}

/** Starts a server. `send` returns when the server has ended or refused the connection. */
async function start(t) {
  const served = { requests: 0, send };
  const http2 = createHttp2().on('sessionError', () => {});
  http2.on('stream', (stream) => {
    served.requests += 1;
    stream.on('error', () => {}).close();
  });
  const server = createServer({ pauseOnConnect: true });
  t.after(() => server.close());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  async function send(input) {
    const client = connect(server.address().port, '127.0.0.1').on('error', () => {});
    const [socket] = await once(server, 'connection');
    socket.on('error', () => {});
    admit(socket, (connection) => http2.emit('connection', connection));
    await new Promise((resolve) => {
      let answer = PREFACE;
      // After some errors Node 20 sends GOAWAY, and never closes the socket.
      client.on('data', (data) => {
        answer = bytes(answer, data);
        if (otherFrames(answer).some((frame) => frame[3] === GOAWAY)) resolve();
      });
      client.on('close', resolve).end(input);
    });
    for (const end of [client, socket]) end.destroy();
  }
  return served;
}

test(
  'the rewriter changes only header fields, and no input stops a server',
  { timeout: FUZZ_MS + ROUND_MS },
  async (t) => {
    const [server, first, end] = [await start(t), seeds(1)[0], performance.now() + FUZZ_MS];
    let seed = first;
    do {
      const random = randomOf(seed);
      for (let number = 0; number < INPUTS; number += 1) {
        const input = connectionOf(random);
        try {
          check(input, random);
        } catch (cause) {
          throw new Error(`seed ${seed}, input ${number}: ${cause.message}`, { cause });
        }
        if (number % SERVE_EVERY === 0) await server.send(input);
      }
      seed += 1;
    } while (performance.now() < end);
    assert.ok(server.requests > 0, 'no input was a request');
    const inputs = (seed - first) * INPUTS;
    console.log(
      `fuzz node_authority: ${inputs} inputs, ${server.requests} requests, seed ${first}`,
    );
  },
);
