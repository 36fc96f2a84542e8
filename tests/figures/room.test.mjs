// A busy room in a store and in a plain Durable Object under workerd: `cargo xtask figures room`, on
// Linux. All pages run in this process, on loopback. It asserts nothing about times. `BENCH_RATE` lowers
// the writes a second of each writer, for a machine that cannot keep up.

import { once } from 'node:events';
import { readFile } from 'node:fs/promises';

import { scene } from '../lib/scene.mjs';
import { Stores, WebSocket } from '../lib/stores.mjs';
import { sleep, until } from '../lib/until.mjs';

const [PAGES, WRITERS, WRITES_PER_SECOND] = [200, 10, Number(process.env.BENCH_RATE ?? 20)];
const [WARM_UP_SECONDS, SECONDS] = [3, Number(process.env.BENCH_SECONDS ?? 10)];
/** Cloudflare bills this many incoming messages as one request. */
const MESSAGES_PER_REQUEST = 20;
const TICK_MS = 10;

globalThis.WebSocket = WebSocket;
const source = (name) => readFile(new URL(name, import.meta.url), 'utf8');

/** Each opens a page that calls `see` with the value of each change. */
const KINDS = {
  async store({ kvorum, url }, see) {
    const etcd = kvorum.connect(`${url}/store`, { socket: true });
    const watch = etcd.watch('notes/', { prefix: true });
    await watch.ready;
    (async () => {
      for await (const { value } of watch) see(value);
    })();
    return etcd;
  },
  async plain({ url }, see) {
    const socket = new WebSocket(`${url.replace('http', 'ws')}/plain`);
    await once(
      socket.on('message', (data) => see(JSON.parse(data)[1])),
      'open',
    );
    return { put: (...pair) => socket.send(JSON.stringify(pair)), close: () => socket.terminate() };
  },
};

async function usage({ url, pid }) {
  const ask = async (path) =>
    (await fetch(`${url}/${path}`, { method: 'POST', body: '[]' })).json();
  const { written, requests } = await ask('counts');
  const [user, system] = (await readFile(`/proc/${pid}/stat`, 'utf8'))
    .split(' ')
    .slice(13)
    .map(Number);
  return [
    (user + system) * TICK_MS,
    requests + (await ask('messages')) / MESSAGES_PER_REQUEST,
    written,
  ];
}

/** Lets the writers write on schedule, each value being its time, until all pages have seen all. */
async function load(pages, delays, seconds) {
  const [start, rate] = [performance.now(), WRITERS * WRITES_PER_SECOND];
  delays.length = 0;
  for (let count = 0; count < rate * seconds; count += 1) {
    const due = start + (1000 * count) / rate;
    while (due > performance.now()) await sleep(due - performance.now());
    pages[count % WRITERS].put(`notes/${count % WRITERS}`, `${due}`);
  }
  await until('all changes', () => delays.length === PAGES * rate * seconds, 120_000);
}

scene(
  `${PAGES} pages, of which ${WRITERS} write ${WRITES_PER_SECOND} times a second`,
  async (stage) => {
    const stores = await Stores.start(stage, {
      main: await source('room-worker.js'),
      files: { 'counting-worker.js': await source('counting-worker.js') },
      classes: { STORES: 'Store', PLAIN: 'Plain' },
    });
    console.log('| | delay p50, ms | p99 | CPU, ms/s | billed requests/s | rows written/s |');
    console.log('|---|---:|---:|---:|---:|---:|');
    for (const [kind, open] of Object.entries(KINDS)) {
      const [pages, delays] = [[], []];
      stage.others.unshift({ end: () => Promise.all(pages.map((page) => page.close())) });
      while (pages.length < PAGES)
        pages.push(await open(stores, (value) => delays.push(performance.now() - Number(value))));
      await load(pages, delays, WARM_UP_SECONDS);
      const before = await usage(stores);
      await load(pages, delays, SECONDS);
      const used = (await usage(stores)).map((figure, index) => (figure - before[index]) / SECONDS);
      const sorted = Float64Array.from(delays).sort();
      const figures = [
        ...[0.5, 0.99].map((part) => sorted[Math.floor(part * sorted.length)]),
        ...used,
      ];
      console.log(`| ${kind} | ${figures.map((figure) => figure.toFixed(0)).join(' | ')} |`);
      await Promise.all(pages.map((page) => page.close()));
    }
  },
);
