// What a store costs while its pages are quiet. The long test prints a row of docs/edge-data.md.

import assert from 'node:assert/strict';
import { readFile } from 'node:fs/promises';

import { scene } from '../lib/scene.mjs';
import { actAsPage, connectTo, manualBeats, nextValue } from '../lib/store_clients.mjs';
import { Stores } from '../lib/stores.mjs';
import { sleep, until } from '../lib/until.mjs';

const [MINUTE_MS, HOURS, PAGES] = [60_000, 2, 5];
const source = (name) => readFile(new URL(name, import.meta.url), 'utf8');

async function startRoom(stage) {
  const main = (await source('quiet-worker.js'))
    .replace('../../worker/package/', './node_modules/kvorum/')
    .replace('../figures/', './');
  const files = {
    'ahead.js': await source('ahead.js'),
    'counting-worker.js': await source('../figures/counting-worker.js'),
  };
  const stores = await Stores.start(stage, { main, files });
  const act = async (name, ...args) =>
    (await fetch(`${stores.url}/${name}`, { method: 'POST', body: JSON.stringify(args) })).json();
  const page = () => connectTo(stage, stores.kvorum, `${stores.url}/store`, { socket: true });
  return { stores, act, page, sockets: actAsPage(stage) };
}

scene('a watched put leaves no timer behind', async (stage) => {
  const { act, page } = await startRoom(stage);
  const etcd = page();
  const watch = etcd.watch('chat');
  await watch.ready;
  const values = new Set();
  // On a busy machine, a round of progress may come between the steps of one put.
  await until('a put without a long timer', async () => {
    await act('doze');
    const before = (await act('sockets')).longTimers;
    await etcd.put('chat', 'hello');
    values.add(await nextValue(watch));
    await act('doze');
    return (await act('sockets')).longTimers === before;
  });
  assert.deepEqual([...values], ['hello']);
});

scene(
  'present pages renew their sockets with few rows, and leave once they are refused',
  async (stage) => {
    const { stores, act, page, sockets } = await startRoom(stage);
    await manualBeats(stores);
    const present = () =>
      sockets.filter((it) => it.readyState === it.OPEN && it.heard.join().includes('"present"'));
    const pass = async (ms, pages) => {
      for (let left = ms; left > 0;) {
        await act('doze');
        const step = Math.min(left, Math.max(await act('alarmInMs'), 1000));
        // A page's last ping is up to 15 s old.
        await act('jump', Math.max(step - 10_000, 0));
        for (const socket of present()) socket.send('{"acknowledge":"ping"}');
        await sleep(50);
        await act('jump', Math.min(step, 10_000));
        await until('the alarm', async () => (await act('alarmInMs')) > 0);
        await sleep(100);
        await until('the pages', () => present().length >= pages);
        left -= step;
      }
    };
    for (let count = 1; count <= PAGES; count += 1) {
      await page().present(`on/${count}`, '');
      await pass(3 * MINUTE_MS, count);
    }
    const keys = () =>
      act('call', 'room', 'kv/range', { key: btoa('on/'), range_end: btoa('on0') });
    const counts = async () => ({ ...(await act('counts')), ...(await act('sockets')) });
    const [{ kvs }, before] = [await keys(), await counts()];
    await pass(HOURS * 60 * MINUTE_MS, PAGES);
    const after = await counts();
    const millions = (name) => ((after[name] - before[name]) / HOURS) * 24 * 30 * 0.001;
    // Cloudflare bills 20 messages as one request.
    const requests = millions('requests') + millions('sockets') + millions('messages') / 20;
    const [written, read] = [millions('written'), millions('read')];
    console.log('millions a month, for 1,000 stores:', { requests, written, read });
    assert.ok(written < 50, 'the plan includes the rows');
    assert.deepEqual((await keys()).kvs, kvs);
    await act('ban');
    await pass(16 * MINUTE_MS, 0);
    await until('all to leave', async () => !(await keys()).kvs);
  },
  { long: true },
);
