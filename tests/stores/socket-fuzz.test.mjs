// Sends random and damaged messages to a store's socket. The store must serve another socket,
// log no error, and keep each token to its rights. KVORUM_FUZZ_SECONDS goes on with further seeds.

import assert from 'node:assert/strict';
import { once } from 'node:events';

import { Assembly, isPiece } from '../../worker/package/client/pieces.js';
import { startRooms } from '../lib/rooms.mjs';
import { scene } from '../lib/scene.mjs';
import { seeds } from '../lib/seeds.mjs';
import { connectTo, nextValue } from '../lib/store_clients.mjs';
import { WebSocket } from '../lib/stores.mjs';
import { PATIENCE_MS } from '../lib/until.mjs';
import { KEYS, Messages } from './socket-messages.mjs';

const FUZZ_MS = 1000 * Number(process.env.KVORUM_FUZZ_SECONDS ?? 0);
/** The bursts of messages for one store, and those between two checks of the other socket. */
const [INPUTS, CHECK_EVERY] = [400, 50];
const ROUND_MS = 150_000;
/** The value of the keys that no token may read. It is a number, which an increment needs. */
const HIDDEN = '736251409';
/** A request whose refusal shows that the store has handled all before it. */
const BARRIER = { id: 2 ** 40 + 1, path: '', body: '' };
const INVALID_ARGUMENT = 3;
const LOGGED_ERROR = /.*(kvorum: |panicked|Uncaught|Unhandled|(Type|Range|Runtime)Error).*/;

/** Only the writer may change a key, and only below `a/`. */
const SCOPES = [
  { access: 'write', prefix: 'a/', readPrefix: 'r/' },
  { access: 'read', prefix: 'r/', readPrefix: 'a/' },
];
const isReadable = (key) => /^[ar]\//.test(key);

/** Opens a socket. Its `exchange` sends messages, and waits until the store has handled them. */
async function open(stores, token, heard) {
  const url = `${stores.url.replace('http', 'ws')}/one/v3/kvorum/socket`;
  const socket = new WebSocket(url, ['Bearer', token]);
  socket.on('close', () => socket.emit('handled', 'the socket has closed without a reason'));
  const assembly = new Assembly();
  socket.on('message', (data) => {
    const text = isPiece(String(data)) ? assembly.add(String(data)) : String(data);
    if (!text) return;
    if (text.startsWith('{"acknowledge":')) return socket.send(text);
    // The pong carries TCP's acknowledgement, for which workerd's next message would wait 40 ms.
    socket.pong();
    heard.push(text);
    socket.isRefused ||= text.startsWith('{"error":');
    if (socket.isRefused || text.includes(`{"id":${BARRIER.id},`)) socket.emit('handled');
  });
  socket.exchange = async (burst) => {
    for (const message of burst) socket.send(message);
    socket.send(JSON.stringify([BARRIER]));
    const [problem] = await once(socket, 'handled', { signal: AbortSignal.timeout(PATIENCE_MS) });
    assert.ifError(problem);
    if (socket.isRefused) socket.close();
  };
  await once(socket, 'open');
  return socket;
}

/** Checks a message of the store, and returns its number of successful answers. */
function check(text) {
  assert.ok(!text.includes(btoa(HIDDEN)), `a hidden value is in ${text}`);
  const { result, error } = JSON.parse(text, (name, value) => {
    if (name === 'key' || name === 'keys')
      assert.ok([value].flat().map(atob).every(isReadable), `a hidden key is in ${text}`);
    return value;
  });
  if (error) assert.equal(error.code ?? error.grpc_code, INVALID_ARGUMENT, text);
  return Array.isArray(result) ? result.filter(({ answer }) => answer).length : 0;
}

/** Fuzzes a new store, and returns the number of successful answers. Odd seeds have a rule. */
async function fuzz({ stores, sockets: others }, seed) {
  const name = `${seed % 2 ? 'ruled' : 'plain'}-${seed}`;
  const admin = stores.client(name);
  const tokens = await Promise.all(SCOPES.map((scope) => stores.token(name, scope.access, scope)));
  const foreign = await stores.act('grant', name, 3600);
  const own = await (await stores.post(tokens[0], 'lease/grant', { TTL: 3600 })).json();
  for (const key of KEYS) await admin.put(key, isReadable(key) ? '1' : HIDDEN, { lease: foreign });

  // The other socket sees each change, so also a forbidden one that a later message undoes.
  const token = await stores.token(name, 'write');
  const etcd = connectTo(stores.stage, stores.kvorum, `${stores.url}/one`, { token, socket: true });
  const signal = AbortSignal.timeout(ROUND_MS);
  const watches = [
    etcd.watch('\0', { rangeEnd: 'a/', signal }),
    etcd.watch('a0', { fromKey: true, signal }),
  ];
  await Promise.all(watches.map(({ ready }) => ready));
  const socketCount = others.length;

  const messages = new Messages(seed, [foreign, own.ID]);
  const [sockets, heard] = [[], []];
  let answers = 0;
  for (let input = 1; input <= INPUTS; input += 1) {
    const user = messages.pick([0, 0, 0, 1]);
    const isNew = !sockets[user] || sockets[user].isRefused;
    const burst = Array.from({ length: messages.pick([1, 1, 1, 5]) }, () => messages.requests());
    if (isNew) burst[0] = messages.greeting();
    try {
      if (isNew) sockets[user] = await open(stores, tokens[user], heard);
      await sockets[user].exchange(burst);
      if (input % CHECK_EVERY === 0) {
        if (input <= INPUTS / 2) assert.equal(await stores.act('starts', name), 1, 'a restart');
        if (input === INPUTS / 2) await stores.act('doze', name);
        const value = `${HIDDEN}${input}`;
        await Promise.all([etcd.put('a.', value), etcd.put('a0', value)]);
        for (const watch of watches) assert.equal(await nextValue(watch), value, 'a foreign write');
        assert.equal(others.length, socketCount, 'the other socket has stayed open');
      }
      for (const text of heard.splice(0)) answers += check(text);
      assert.ifError(LOGGED_ERROR.exec(stores.log)?.[0]);
    } catch (error) {
      console.log(`KVORUM_SEED=${seed}, input ${input}: ${burst.join('\n').slice(0, 2000)}`);
      throw error;
    }
  }
  // This read fails after a compaction.
  await admin.get('z', { revision: 2 });
  assert.ok(answers > INPUTS / 10, `only ${answers} requests have succeeded with seed ${seed}`);
  for (const socket of sockets) socket.close();
  await etcd.close();
  await admin.destroy();
  return answers;
}

scene(
  'a store survives random and damaged messages, and keeps each token to its rights',
  async (stage) => {
    const rooms = await startRooms(stage);
    const [first, end] = [seeds(1)[0], performance.now() + FUZZ_MS];
    let [rounds, answers] = [0, 0];
    do answers += await fuzz(rooms, first + rounds++);
    while (performance.now() < end);
    console.log(`fuzz socket: ${rounds * INPUTS} inputs, ${answers} answers, seed ${first}`);
  },
  { timeout: FUZZ_MS + 2 * ROUND_MS },
);
