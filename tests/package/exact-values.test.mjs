// No call changes a value in silence. Each call that reads, writes or deletes one has a row here.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { startEtcd } from '../lib/etcd.mjs';
import { scene } from '../lib/scene.mjs';
import { connectTo } from '../lib/store_clients.mjs';
import { Stores } from '../lib/stores.mjs';
import { until } from '../lib/until.mjs';
import { kvorum } from './installed.mjs';

const { json } = kvorum;
const PICTURE = Uint8Array.of(0x89, 0x50, 0xff);
const NOT_TEXT = { name: 'TypeError', message: /of k\/1 is not text/, bytes: PICTURE };
const ALL = { prefix: true };

async function open(stage) {
  const etcd = await kvorum.open();
  stage.ends({ end: () => etcd.close() });
  return etcd;
}

/** The client decodes protobuf for the first, and JSON for the others. */
const CLIENTS = {
  'open()': open,
  etcd: async (stage) => connectTo(stage, kvorum, (await startEtcd(stage)).url),
  'a store': async (stage) => (await Stores.start(stage)).connect('a'),
};

async function firstTwo(iterable) {
  const items = [];
  for await (const item of iterable) if (items.push(item) === 2) break;
  return items;
}

/** Each returns the pairs of `k/1` and `k/2`, which were written at `revision`. */
const READS = {
  get: async (etcd, options) => (await etcd.get('k/', { ...ALL, ...options })).kvs,
  list: (etcd, options) => firstTwo(etcd.list('k/', options)),
  watch: (etcd, options, revision) => firstTwo(etcd.watch('k/', { ...ALL, ...options, revision })),
  'a get in a transaction': async (etcd) =>
    (await etcd.txn({ then: [{ get: ['k/', ALL] }] })).responses[0].kvs,
  'prevKv of put': async (etcd, options) => [
    (await etcd.put('k/1', '0', { prevKv: true, ...options })).prevKv,
    (await etcd.put('k/2', '0', { prevKv: true, ...options })).prevKv,
  ],
  'prevKv of delete': async (etcd, options) =>
    (await etcd.delete('k/', { ...ALL, prevKv: true, ...options })).prevKvs,
  async 'prevKv of watch'(etcd, options, revision) {
    await etcd.delete('k/', ALL);
    const watch = etcd.watch('k/', { ...ALL, ...options, prevKv: true, revision: revision + 1 });
    return (await firstTwo(watch)).map(({ prevKv }) => prevKv);
  },
};

const fill = (etcd, first) => etcd.txn({ then: [{ put: ['k/1', first] }, { put: ['k/2', '2'] }] });

for (const [host, start] of Object.entries(CLIENTS)) {
  scene(`a value that is not text throws, and its neighbours do not: ${host}`, async (stage) => {
    const etcd = await start(stage);
    for (const [name, read] of Object.entries(READS)) {
      for (const options of [{}, { as: json }]) {
        const [picture, text] = await read(etcd, options, (await fill(etcd, PICTURE)).revision);
        assert.deepEqual([picture.key, `${text.value}`], ['k/1', '2'], name);
        assert.throws(() => picture.value, NOT_TEXT, name);
        assert.throws(() => JSON.stringify(picture), NOT_TEXT, name);
      }
    }

    await fill(etcd, PICTURE);
    const errors = [];
    for await (const kvs of etcd.live('k/', { ...ALL, onError: (error) => errors.push(error) })) {
      assert.deepEqual([kvs.length, kvs[0].key], [1, 'k/2']);
      break;
    }
    assert.deepEqual([errors[0].key, errors[0].bytes], ['k/1', PICTURE]);
    await assert.rejects(
      etcd.stm((tx) => tx.get('k/1')),
      NOT_TEXT,
    );
    const initial = (await etcd.get('k/', ALL)).kvs;
    for await (const kvs of etcd.live('k/', { ...ALL, initial, onError() {} })) {
      assert.equal(kvs.length, 1);
      break;
    }
    await assert.rejects(etcd.take('k/1'), NOT_TEXT);

    await refusesBinaryKeys(etcd);
    await refusesHalfPairs(etcd);
  });
}

async function refusesBinaryKeys(etcd) {
  const bytes = Uint8Array.of(...Buffer.from('k/1'), 0xff);
  const notText = { name: 'TypeError', message: /the key k\/1. is not text/, bytes };
  for (const name of Object.keys(READS).filter((name) => name !== 'prevKv of put')) {
    for (const options of [{}, { as: json }]) {
      const filled = await etcd.txn({ then: [{ put: [bytes, '1'] }, { put: ['k/2', '2'] }] });
      const [binary, text] = await READS[name](etcd, options, filled.revision);
      assert.deepEqual([`${binary.value}`, text.key], ['1', 'k/2'], name);
      assert.throws(() => binary.key, notText, name);
    }
  }
  await etcd.txn({ then: [{ put: [bytes, PICTURE] }, { put: ['k/2', '2'] }] });
  const { kvs: initial } = await etcd.get('k/', ALL);
  assert.throws(() => initial[0].value, { bytes: PICTURE });
  const errors = [];
  const onError = (error) => errors.push(error.bytes);
  const view = etcd.live('k/', { ...ALL, initial, optimistic: true, onError });
  const stop = view.subscribe(() => {});
  await until('the report of the key', () => errors.length > 0);
  stop();
  assert.deepEqual(errors, [bytes]);
}

async function refusesHalfPairs(etcd) {
  const half = '😀'.slice(0, 1);
  for (const write of [
    () => etcd.put('h', half),
    () => etcd.put('h', half, { ttl: 60 }),
    () => etcd.put(`h${half}`, '1'),
    () => etcd.txn({ then: [{ put: ['h', half] }] }),
    () => etcd.stm((tx) => tx.put('h', half)),
    () => etcd.present('h', half),
    () => etcd.increment(`h${half}`),
  ]) {
    await assert.rejects(async () => write(), /half of a surrogate pair/, `${write}`);
  }
  assert.equal((await etcd.get('h', ALL)).count, 0);
}

scene('text is checked also in a browser without isWellFormed', async (stage) => {
  const etcd = await open(stage);
  const method = Object.getOwnPropertyDescriptor(String.prototype, 'isWellFormed');
  delete String.prototype.isWellFormed;
  stage.ends({ end: () => Reflect.defineProperty(String.prototype, 'isWellFormed', method) });
  await etcd.put('😀', '😀');
  assert.equal((await etcd.get('😀')).kvs[0].value, '😀');
  await refusesHalfPairs(etcd);
});

scene('a call that has removed a value of another type has it in its error', async (stage) => {
  const etcd = await open(stage);
  const options = { prevKv: true, as: json };
  for (const remove of [
    () => etcd.take('k/1', { as: json }),
    () => etcd.delete('k/1', options),
    () => etcd.delete('k/1', { ...options, bytes: true }),
    () => etcd.put('k/1', 1, options),
  ]) {
    await fill(etcd, '{');
    await assert.rejects(remove(), { name: 'TypeError', bytes: Uint8Array.of(123) }, `${remove}`);
  }
  await etcd.txn({ then: [{ put: ['k/1', '"a"'] }, { put: ['k/2', '{'] }, { put: ['k/3', '3'] }] });
  const { response } = await etcd.delete('k/', { ...ALL, ...options }).catch((error) => error);
  assert.deepEqual(
    response.prevKvs.map(({ value }) => value),
    ['"a"', '{', '3'],
  );
});

scene('json refuses what it would drop, at any depth and in each write', async (stage) => {
  const etcd = await open(stage);
  const writes = [
    (value) => etcd.put('k', value, { as: json }),
    (value) => etcd.txn({ then: [{ put: ['k', value, { as: json }] }] }),
    (value) => etcd.stm((tx) => tx.put('k', value, { as: json })),
    (value) => etcd.present('k', value, { as: json }),
  ];
  const collections = [new Map([[1, 2]]), new Set([1]), [1].values(), new Headers({ a: '1' })];
  const others = [Promise.resolve(1), { then() {} }, new Blob(['a']), new Error('a')];
  const opaque = [/a/, new Response('a'), new ReadableStream()];
  collections.push(...[Map, Set].map((Type) => Object.assign(new Type([[1, 2]]), { limit: 9 })));
  for (const lost of [...collections, ...others, ...opaque, NaN, -Infinity]) {
    for (const value of [lost, { a: [{ b: lost }] }, { toJSON: () => lost }])
      for (const write of writes) await assert.rejects(write(value), /^TypeError: JSON /);
  }
  assert.equal((await etcd.get('k')).count, 0);
  const ownForm = Object.assign(new Set([1]), { toJSON: () => [1] });
  assert.equal(
    json.encode({ at: new Date(0), ownForm, absent: undefined, empty: {}, none: null }),
    '{"at":"1970-01-01T00:00:00.000Z","ownForm":[1],"empty":{},"none":null}',
  );
});

scene('number refuses an integer that it would round', async (stage) => {
  const etcd = await open(stage);
  const { number } = kvorum;
  for (const text of ['9007199254740993', '-9007199254740993', '9'.repeat(400)]) {
    await etcd.put('k', text);
    await assert.rejects(etcd.get('k', { as: number }), /would round/);
    await assert.rejects(etcd.increment('k'), /would overflow|is no counter/);
  }
  for (const value of [2 ** 53, 2 ** 60, -(2 ** 69), 1e21, 1e300, 0.1])
    assert.equal(number.decode(number.encode(value)), value);
  assert.equal(number.decode(`${2n ** 60n}`), 2 ** 60);
});

scene('a write of stm throws once its function has returned', async (stage) => {
  const etcd = await open(stage);
  const { tx } = await etcd.stm((tx) => ({ tx }));
  assert.throws(() => tx.put('k', 'late'), /has returned before this write of "k"/);
  assert.throws(() => tx.delete('k'), /has returned before this write of "k"/);
});

for (const clock of [undefined, new kvorum.Clock()]) {
  scene(
    `stm commits nothing if a write comes late: ${clock ? 'a clock' : 'real time'}`,
    async (stage) => {
      const etcd = await kvorum.open({ clock });
      stage.ends({ end: () => etcd.close() });
      const credit = async (tx) =>
        tx.put('to', (await tx.get('rate')) ?? (await tx.get('to')) ?? '1');
      for (const first of [() => {}, (tx) => tx.put('from', '0')]) {
        const work = (tx) => {
          first(tx);
          credit(tx).catch(() => {});
        };
        await assert.rejects(etcd.stm(work), /has returned before this write of "to"/);
      }
      assert.equal((await etcd.get('', ALL)).count, 0);
      // A read that leads to no write does no harm.
      await etcd.stm((tx) => {
        tx.get('rate');
        tx.put('from', '0');
      });
      assert.equal((await etcd.get('from')).count, 1);
    },
  );
}

scene('a write has the bytes from the time of its call', async (stage) => {
  const etcd = await open(stage);
  const putAndReuse = (put) => {
    const bytes = Buffer.from('old');
    const result = put(bytes);
    bytes.write('new');
    return result;
  };
  for (const write of [
    () => putAndReuse((bytes) => etcd.put('k', bytes)),
    () => putAndReuse((bytes) => etcd.txn({ then: [{ put: ['k', bytes] }] })),
    () => etcd.stm((tx) => putAndReuse((bytes) => tx.put('k', bytes))),
  ]) {
    await write();
    assert.equal(await etcd.take('k'), 'old', `${write}`);
  }
});

scene('a rule and a reaction read no damaged value', async (stage) => {
  const main = `
    import { Store as Base, ownStore, readKey } from 'kvorum/cloudflare';
    import worker from 'store-worker.js';
    export default worker;
    const outcome = (read) => { try { return read(); } catch ({ bytes }) { return 'bytes ' + bytes; } };
    const READS = { value: (change) => change.value, previous: (change) => change.previous, other: () => readKey('k/1') };
    export class Store extends Base {
      options = () => ({
        allow: (change) => change.access === 'admin' || outcome(() => READS[change.claims.read](change)),
        on: { 'k/': (change) => ownStore(this).put('seen', outcome(() => change.value)) },
      });
    }`;
  const source = new URL('../stores/store-worker.js', import.meta.url);
  const files = { 'store-worker.js': await readFile(source, 'utf8') };
  const stores = await Stores.start(stage, { main, files });
  const admin = await stores.connect('a');
  await admin.put('k/1', PICTURE);
  const expected = `bytes ${PICTURE}`;
  await until('the reaction', async () => (await admin.get('seen')).kvs[0].value === expected);
  for (const read of ['value', 'previous', 'other']) {
    const page = await stores.connect('a', 'write', { claims: { read } });
    await assert.rejects(page.put('k/1', PICTURE), { reason: expected }, read);
  }
});
