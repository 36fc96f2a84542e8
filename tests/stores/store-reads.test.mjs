// Reads of a range that is larger than the 4 MiB that one answer of a store may have.

import assert from 'node:assert/strict';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';

const TOO_LARGE = /no memory to read more than 4194304 bytes/;

const keysOf = ({ kvs }) => kvs.map(({ key }) => key);

scene('a read of a large range is judged by its answer', async (stage) => {
  const stores = await Stores.start(stage);
  const owner = stores.client('s');
  // The first keys have 5.6 MB, and are written last. Their values sort before the small ones.
  const large = ['a/k/0', 'a/k/1', 'a/k/2', 'a/k/3'];
  const small = Array.from({ length: 100 }, (_, index) => `a/k/s${100 + index}`);
  const { revision } = await owner.txn({ then: small.map((key) => ({ put: [key, 'z'] })) });
  for (const key of large) await owner.put(key, 'x'.repeat(1_400_000));
  for (const key of ['a/j', 'a/l', 'b']) await owner.put(key, 'outside');
  const get = (options) => owner.get('a/k/', { prefix: true, ...options });

  const firstSmall = small.slice(0, 3);
  for (const [options, keys, more = true] of [
    [{ order: 'descend', limit: 3 }, small.toReversed().slice(0, 3)],
    [{ sortBy: 'create', limit: 3 }, firstSmall],
    [{ sortBy: 'value', order: 'descend', limit: 3 }, firstSmall],
    [{ sortBy: 'modify', order: 'descend', limit: 1 }, ['a/k/3']],
    [{ sortBy: 'value', keysOnly: true, limit: 5 }, [...large, small[0]]],
    [{ maxModRevision: revision }, small, false],
    [{ sortBy: 'value', countOnly: true }, [], false],
    // The pair after the limit would not fit.
    [{ limit: 2 }, large.slice(0, 2)],
  ]) {
    const answer = await get(options);
    const actual = [keysOf(answer), answer.more, answer.count];
    assert.deepEqual(actual, [keys, more, 104], JSON.stringify(options));
  }
  for (const options of [{ limit: 3 }, { sortBy: 'value', limit: 3 }, { order: 'descend' }])
    await assert.rejects(get(options), TOO_LARGE);
  await assert.rejects(get({ sortBy: 'create', limit: 1e9 }), TOO_LARGE);

  const oldest = (limit) => ({ get: ['a/k/', { prefix: true, sortBy: 'create', limit }] });
  for (const writes of [[], [{ put: ['written', '1'] }]]) {
    const { responses } = await owner.txn({ then: [oldest(3), ...writes] });
    assert.deepEqual(keysOf(responses[0]), firstSmall);
  }
  await assert.rejects(owner.txn({ then: [oldest(104)] }), TOO_LARGE);
  const tooLarge = { then: [oldest(104), { put: ['written', '2'] }] };
  await assert.rejects(owner.txn(tooLarge), /the write was applied/);
  assert.equal((await owner.get('written')).kvs[0].value, '2');

  // The page that reaches the large values is refused, and shrinks.
  const page = await stores.connect('s', 'read', { prefix: 'a/' });
  const listed = [];
  for await (const { key } of page.namespace('a/').list('k/', { order: 'descend' }))
    listed.push(`a/${key}`);
  assert.deepEqual(listed, [...large, ...small].toReversed());
});

scene('a listing outlasts the history, but not a restore', async (stage) => {
  const stores = await Stores.start(stage);
  async function begun(name) {
    const etcd = await stores.connect(name, 'write');
    for (const key of 'ab') await etcd.put(key, '');
    const fresh = await stores.connect(name, 'read');
    const pairs = fresh.list('', { pageSize: 1 })[Symbol.asyncIterator]();
    await pairs.next();
    for (let count = 0; count < 12; count += 1) await etcd.put('a', '');
    return pairs;
  }
  assert.equal((await (await begun('{"history":2}')).next()).value.key, 'b');
  const pairs = await begun('s');
  const body = await (await fetch(`${stores.url}/backup/s`)).arrayBuffer();
  await fetch(`${stores.url}/restore/s`, { method: 'POST', body });
  await assert.rejects(pairs.next(), /the store was replaced/);
});
