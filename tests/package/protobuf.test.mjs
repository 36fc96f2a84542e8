// Members in the caller's process get its calls as protobuf. Answers and errors are those of JSON.

import assert from 'node:assert/strict';
import { join } from 'node:path';
import { test } from 'node:test';
import { pathToFileURL } from 'node:url';

import { enableUsers, kvorum, project } from './installed.mjs';

const inPackage = (path) =>
  import(pathToFileURL(join(project.dir, 'node_modules/kvorum/joined', path)));
const { seededRandom } = await inPackage('client/time.js');
const { Client } = await inPackage('client/client.js');
const { Cluster } = await inPackage('host/cluster.js');

const CALLS = 4000;
const LEASES = ['7', '9223372036854775807'];
const KEYS = ['a', 'ab', 'b', 'é/😀', 'k'.repeat(40), 'k'.repeat(200), Uint8Array.of(255, 255)];
/** Lengths at which a length needs another byte, or a message another buffer. */
const LENGTHS = [0, 1, 32, 33, 127, 128, 5461, 5462, 16_383, 16_384];
const TEXTS = ['x', 'xé', '€', '😀', '\ud800', '\ufeffx', '\0'];
const ODD = [null, '', '3', -1, 1.5, NaN, 2 ** 60, 5n, 1, 'ascend', {}, [], new ArrayBuffer(1)];

async function open(t, options) {
  const etcd = await kvorum.open(options);
  t.after(() => etcd.close());
  return etcd;
}

/** Returns a function that makes a random call: the name of a method, and its arguments. */
function randomCalls(seed) {
  const random = seededRandom(seed);
  const below = (end) => Math.floor(random() * end);
  const one = (values) => values[below(values.length)];
  const mostly = (value) => (below(60) === 0 ? one(ODD) : value);
  const some = (makers) =>
    Object.fromEntries(
      Object.entries(makers)
        .filter(() => below(5) === 0)
        .map(([name, make]) => [name, mostly(make())]),
    );
  const flag = () => below(4) > 0;
  const number = () => one([0, 1, 2, below(CALLS / 4), 2 ** 32 + 1, Number.MAX_SAFE_INTEGER]);
  const key = () => mostly(one([...KEYS, '']));
  const lease = () => one([...LEASES, { id: LEASES[1] }, 7, 0, '8', '9223372036854775808']);
  const value = () => {
    const text = one(TEXTS).repeat(one(LENGTHS));
    return mostly(one([text, text, Buffer.from(`-${text}`).subarray(1), Uint8Array.of(0xc3)]));
  };
  const range = { prefix: flag, fromKey: flag, rangeEnd: key };
  const shown = { prevKv: flag, bytes: flag };
  const filters = ['minModRevision', 'maxModRevision', 'minCreateRevision', 'maxCreateRevision'];
  const compare = () => {
    const targets = { value, lease, version: number, createRevision: number, modRevision: number };
    const [name, make] = one(Object.entries(targets));
    const is = () => one(['=', '!=', '>', '<']);
    return mostly({ key: key(), [name]: mostly(make()), ...some({ ...range, is }) });
  };
  const txn = (depth) => {
    const list = (make) => mostly(Array.from({ length: below(3) }, make));
    const operation = () => {
      const name = one(['put', 'get', 'delete', depth < 3 ? 'txn' : 'get']);
      if (name === 'txn') return { txn: txn(depth + 1) };
      return mostly({ [name]: below(8) === 0 ? key() : ARGUMENTS[name]() });
    };
    return { if: list(compare), then: list(operation), else: list(operation) };
  };
  const ARGUMENTS = {
    put: () =>
      below(8) === 0
        ? [key(), undefined, some({ ignoreValue: flag, ignoreLease: flag, ...shown })]
        : [key(), value(), mostly(some({ lease, ...shown }))],
    get: () => [
      key(),
      some({
        ...range,
        ...Object.fromEntries(['limit', 'revision', ...filters].map((name) => [name, number])),
        order: () => one(['ascend', 'descend']),
        sortBy: () => one(['key', 'version', 'create', 'modify', 'value']),
        serializable: flag,
        keysOnly: flag,
        countOnly: flag,
        bytes: flag,
      }),
    ],
    delete: () => [key(), some({ ...range, ...shown })],
    txn: () => [txn(0), some({ bytes: flag })],
  };
  return () => {
    const name = one(['put', 'put', 'put', 'get', 'get', 'get', 'delete', 'txn', 'txn']);
    return [name, ARGUMENTS[name]()];
  };
}

/** A copy of an answer, with the bytes of each value that is not text. */
function readable(part) {
  if (typeof part !== 'object' || ArrayBuffer.isView(part)) return part;
  const read = (field) => {
    try {
      return readable(part[field]);
    } catch ({ bytes }) {
      return { bytes };
    }
  };
  return Object.fromEntries(Object.keys(part).map((field) => [field, read(field)]));
}

const outcome = (answer) =>
  answer.then(readable, ({ name, code, message }) => ({ name, code, message }));

test('random calls have the same answers and errors as in JSON', async (t) => {
  const [direct, other] = [await open(t), await open(t)];
  const inJson = new Client({
    capabilities: {},
    call: (path, request) => other.call(path.slice(4), request),
  });
  const sent = t.mock.method(Cluster.prototype, 'call').mock;
  for (const etcd of [direct, inJson])
    for (const ID of LEASES) await etcd.call('lease/grant', { ID, TTL: 3600 });
  const next = randomCalls('protobuf');
  const pairs = [
    [direct, inJson],
    [direct.namespace('é/'), inJson.namespace('é/')],
  ];
  let answered = 0;
  for (let count = 0; count < CALLS; count += 1) {
    const [name, args] = next();
    const [one, another] = pairs[count % 2];
    const answer = await outcome(one[name](...args));
    assert.deepEqual(answer, await outcome(another[name](...args)), `call ${count}: ${name}`);
    if ('revision' in answer) answered += 1;
  }
  const encoded = sent.calls.filter((call) => call.arguments[1] instanceof Uint8Array).length;
  assert.ok(encoded > CALLS / 2 && encoded < CALLS, `${encoded} calls were encoded`);
  assert.ok(answered > CALLS / 2, `${answered} calls were answered`);
});

for (const threads of [false, true]) {
  test(`the usual calls of a user need no JSON, with threads: ${threads}`, async (t) => {
    const etcd = await open(t, { threads, user: 'root', password: 'secret' });
    await enableUsers(etcd);
    await etcd.put('a', 'logs in');
    const [parse, stringify] = ['parse', 'stringify'].map((name) => t.mock.method(JSON, name).mock);
    await etcd.put('a', '1');
    const { responses } = await etcd.txn({ then: [{ put: ['b', '2'] }, { get: 'a' }] });
    assert.equal(responses[1].kvs[0].value, '1');
    assert.equal((await etcd.get('b')).kvs[0].value, '2');
    assert.equal((await etcd.namespace('b').get('', { prefix: true })).count, 0);
    assert.equal((await etcd.delete('', { prefix: true })).deleted, 2);
    assert.deepEqual([parse.callCount(), stringify.callCount()], [0, 0]);
  });

  test(`calls at once do not share bytes, with threads: ${threads}`, async (t) => {
    const etcd = await open(t, { threads });
    const [value, puts] = [new Uint8Array(700), []];
    // This type begins another call while its own is being encoded.
    const as = { encode: (number) => (puts.push(etcd.put('inner', 'x')), value.fill(number)) };
    for (let number = 0; number < 100; number += 1)
      puts.push(etcd.put(Uint8Array.of(1, number), number, { as }));
    await Promise.all(puts);
    const { kvs } = await etcd.get(Uint8Array.of(1), { prefix: true, bytes: true });
    assert.equal(kvs.length, 100);
    for (const { key, value } of kvs)
      assert.deepEqual(new Uint8Array(value.buffer), new Uint8Array(700).fill(key[1]));
    assert.equal((await etcd.get('inner')).kvs[0].version, 100);
  });
}

test("a type's encoder runs once for each value, whichever way the call goes", async (t) => {
  const etcd = await open(t);
  let count = 0;
  const as = { encode: () => `${(count += 1)}` };
  const asBuffer = { encode: () => new TextEncoder().encode(as.encode()).slice().buffer };
  await etcd.put('a', 0, { as: asBuffer });
  await etcd.txn({ then: [{ put: ['b', 0, { as }] }, { put: ['x', '', { ttl: 60 }] }] });
  await etcd.txn({ then: [{ put: ['c', 0, { as }] }, { put: ['d', 0, { as: asBuffer }] }] });
  await etcd.put('e', 0, { as, ttl: 60 });
  await assert.rejects(etcd.put('f', 0, { as: { encode: () => (count += 1) } }), TypeError);
  const { kvs } = await etcd.get('a', { rangeEnd: 'x' });
  assert.deepEqual([kvs.map(({ value }) => value).join(), count], ['1,2,3,4,5', 6]);
});
