// The options `as` and `bytes` together.

import assert from 'node:assert/strict';
import { test } from 'node:test';

import { kvorum, start } from './installed.mjs';

const { json, number } = kvorum;

test('json and number decode values whose keys are read as bytes', async (t) => {
  const { client: etcd } = await start(t, { members: 1 });
  for (const [as, value] of [
    [json, { ä: 1 }],
    [json, 7],
    [number, 7],
  ]) {
    const options = { as, bytes: true, prevKv: true };
    const watch = etcd.watch('k', options);
    await watch.ready;
    await etcd.put('k', value, { as });
    const first = async (iterable) => (await iterable[Symbol.asyncIterator]().next()).value;
    for (const pair of [
      (await etcd.get('k', { as, bytes: true })).kvs[0],
      await first(etcd.list('k', { as, bytes: true })),
      await first(watch),
      (await etcd.put('k', value, options)).prevKv,
      (await etcd.delete('k', options)).prevKvs[0],
    ]) {
      assert.deepEqual([[...pair.key], pair.value], [[107], value]);
    }
    watch.close();
  }
});

test("a type of the caller's own gets the bytes, and its error says so", async (t) => {
  const { client: etcd } = await start(t, { members: 1 });
  await etcd.put('k', new Uint8Array([255, 0]));
  const read = (decode) => etcd.get('k', { as: { decode }, bytes: true });
  assert.deepEqual((await read((bytes) => [...bytes])).kvs[0].value, [255, 0]);
  await assert.rejects(
    read((text) => text.split(',')),
    /the value of k is of another type: .*; with bytes: true, decode gets bytes/,
  );
});
