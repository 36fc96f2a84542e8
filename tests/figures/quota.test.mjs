// A store is filled to its quota, restored from its backup, and compacted while its process is killed
// every three seconds. `KVORUM_QUOTA_MIB` sets a smaller quota than the largest.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { json } from 'node:stream/consumers';

import { scene } from '../lib/scene.mjs';
import { Stores } from '../lib/stores.mjs';
import { sleep } from '../lib/until.mjs';

const MIB = 1024 * 1024;
const QUOTA_MIB = Number(process.env.KVORUM_QUOTA_MIB ?? 2048);
const VALUE_BYTES = 10_000;
/** The keys take a fifth of the quota, so the store shrinks its file after a compaction. */
const KEYS = Math.floor((QUOTA_MIB * MIB) / VALUE_BYTES / 5);
const KILL_EVERY_MS = 3000;

/** Runs work beside a reader of a store, and prints a row of the table. */
async function measure(stores, name, title, work) {
  const waits = [];
  let isOn = true;
  const reader = (async () => {
    for (; isOn; await sleep(20)) {
      const begun = performance.now();
      await stores.client(name).get('none');
      waits.push(performance.now() - begun);
    }
  })();
  const begun = performance.now();
  await work().finally(() => {
    isOn = false;
  });
  const seconds = (performance.now() - begun) / 1000;
  await reader;
  waits.sort((a, b) => a - b);
  const [p99, longest] = [waits[Math.floor(0.99 * waits.length)], waits.at(-1)].map(Math.round);
  const wasm = ((await stores.act('peaks')).wasmBytes / MIB).toFixed(1);
  console.log(`| ${title} | ${seconds.toFixed(0)} | ${p99} | ${longest} | ${wasm} |`);
}

scene(
  'a store at its quota',
  async (stage) => {
    const stores = await Stores.start(stage, {
      main: await readFile(new URL('../stores/limits-worker.js', import.meta.url), 'utf8'),
      vars: { STORE_HISTORY: 'all', STORE_QUOTA_BYTES: QUOTA_MIB * MIB },
    });
    // The alarm reads as null while it runs, and so does not tell the end of the work.
    const isAtRest = async (name) => {
      const query = 'SELECT record FROM kvorum_store WHERE id = 2';
      const [{ record }] = await stores.act('object', name, 'query', query);
      return JSON.parse(record).attempts === 0;
    };
    const compact = async (name) => {
      const etcd = stores.client(name);
      await etcd.compact((await etcd.status()).revision);
    };
    console.log(`| ${QUOTA_MIB} MiB | s | a get: p99 ms | longest ms | wasm MiB so far |`);
    await measure(stores, 'a', 'fill', async () => {
      const fill = async () => {
        for (;;) await stores.act('fill', 'a', KEYS, VALUE_BYTES);
      };
      await assert.rejects(fill(), /space exceeded/);
    });
    await measure(stores, 'b', 'back up, and restore to another store', async () => {
      // `fetch` gives up on an answer after five minutes.
      const answer = await new Promise((resolve, reject) => {
        const url = `${stores.url}/act/restoreFrom`;
        request(url, { method: 'POST' }, resolve).on('error', reject).end('["b","a"]');
      });
      assert.equal((await json(answer)).error, undefined);
    });
    await measure(stores, 'b', 'compact, and shrink the file', async () => {
      await compact('b');
      while (!(await isAtRest('b'))) await sleep(200);
    });

    const begun = performance.now();
    await compact('a');
    let kills = 0;
    for (; !(await isAtRest('a')); kills += 1) {
      await sleep(KILL_EVERY_MS);
      await stores.kill();
      await stores.run();
    }
    const seconds = ((performance.now() - begun) / 1000).toFixed(0);
    console.log(`| the same with ${kills} kills, and no call | ${seconds} | | | |`);
    for (const etcd of [stores.client('a'), stores.client('b')]) {
      assert.equal((await etcd.get('k/', { prefix: true, countOnly: true })).count, KEYS);
      assert.ok((await etcd.status()).dbSize < 0.6 * QUOTA_MIB * MIB + 32 * MIB);
      await etcd.put('room', 'again');
    }
    assert.doesNotMatch(stores.log, /OVER A LIMIT/);
  },
  { timeout: 3_600_000 },
);
