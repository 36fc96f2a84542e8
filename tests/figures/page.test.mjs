// What a caller in a page gets, beside other stores of the same page: each alone in a Worker, in
// short turns, so that what else the machine does hits all alike. `cargo xtask figures` runs this;
// it asserts nothing about times.

import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { build } from 'esbuild';

import { FileServer } from '../lib/files.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { until } from '../lib/until.mjs';

const STORES = {
  raw: 'raw write + flush',
  kvorum: 'Kvorum, one member',
  modules: 'the same without a bundler',
  indexeddb: 'IndexedDB, strict',
  sqlite: 'sqlite-wasm 3.55, OPFS pool, full',
  pglite: 'PGlite 0.6, OPFS pool',
};
const OTHERS = ['@sqlite.org/sqlite-wasm@3.55.0-build1', '@electric-sql/pglite@0.6.3'];
const TURNS = 4 * Number(process.env.BENCH_SECONDS ?? 6);
const TURN_MS = 250;
const OPEN_MS = 200_000;
const CALLERS = [1, 100, 1000];

const at = (times, part) => times.sort((a, b) => a - b)[Math.floor(times.length * part)];
const line = (...cells) => console.log(`| ${cells.join(' | ')} |`);

/** A page that may import what is installed beside it. */
async function pageOf(stage, others = []) {
  const project = await Project.create(stage.dir);
  if (others.length) await project.install(others);
  await project.write('index.html', '<!doctype html><link rel="icon" href="data:,">');
  await cp(new URL('stores/store.js', import.meta.url), join(project.dir, 'store.js'));
  const server = stage.ends(await FileServer.start(project.dir));
  const browser = await stage.browser(server);
  return { project, server, browser, page: (await browser.open()).page };
}

/** Bundles the package as an application does. The other stores are published as bundles. */
async function bundle({ dir }) {
  const [from, to] = [join(dir, 'node_modules/kvorum'), join(dir, 'bundled')];
  const [script, wasm] = ['browser/index.js', 'kvorum_worker_bg.wasm'];
  await build({ entryPoints: [join(from, script)], outfile: join(to, script), bundle: true, format: 'esm' });
  await cp(join(from, wasm), join(to, wasm));
}

/**
 * Opens all stores, and returns the page again. Nobody drives the browser meanwhile: a driver is told
 * of every request, which slows down the loading of files.
 */
async function openAlone({ project, server, browser, page }) {
  for (const name of ['state.txt', 'opened.txt']) await project.write(name, '');
  await page.evaluate((names) => void (async () => {
    while (await (await fetch('/state.txt', { cache: 'no-store' })).text() !== 'alone') {
      await new Promise((resume) => setTimeout(resume, 200));
    }
    globalThis.opened = {};
    for (const name of names) opened[name] = await ask(name, 'open').catch(String);
    await fetch('/opened.txt');
  })(), Object.keys(STORES));
  await browser.playwright.close();
  await project.write('state.txt', 'alone');
  await until('the stores to open', () => server.asked.includes('/opened.txt'), OPEN_MS);
  return (await browser.connectAnew()).find((tab) => tab.page.url().startsWith(server.url)).page;
}

scene('stores of a page', async (stage) => {
  const site = await pageOf(stage, OTHERS);
  await bundle(site.project);
  await site.page.evaluate(() => {
    const workers = {};
    globalThis.ask = (name, what, ms) => new Promise((resolve, reject) => {
      workers[name] ??= new Worker(`/store.js?${name}`, { type: 'module' });
      workers[name].onmessage = ({ data }) => {
        if (typeof data === 'string') reject(new Error(`${name}: ${data}`));
        else resolve(data);
      };
      workers[name].postMessage({ what, ms });
    });
  });
  const page = await openAlone(site);
  const ask = (...about) => page.evaluate((about) => globalThis.ask(...about), about);
  const done = {};
  for (const [name, open] of Object.entries(await page.evaluate(() => globalThis.opened))) {
    if (typeof open === 'string') throw new Error(open);
    done[name] = { open, put: [], get: [] };
  }
  for (let turn = 0; turn < TURNS; turn += 1) {
    for (const [name, { put, get }] of Object.entries(done)) {
      put.push(...await ask(name, 'put', TURN_MS));
      get.push(...await ask(name, 'get', TURN_MS / 5));
    }
  }
  line('one caller, in the Worker of the store', 'open ms', 'puts/s', 'p50 ms', 'p99 ms', 'get p50 ms');
  line('---', '---:', '---:', '---:', '---:', '---:');
  for (const [name, { open: [open], put, get }] of Object.entries(done)) {
    const rate = Math.round(1000 * put.length / (TURNS * TURN_MS));
    const times = [at(put, 0.5), at(put, 0.99)].map((ms) => ms.toFixed(2));
    line(STORES[name], Math.round(open), rate, ...times, at(get, 0.5).toFixed(3));
  }
}, { timeout: 300_000 });

scene('puts of a page', async (stage) => {
  const { page } = await pageOf(stage);
  line('callers in the page', 'callers', 'puts/s', 'p50 ms', 'p99 ms');
  line('---', '---:', '---:', '---:', '---:');
  for (const [members, what] of [[1, 'one member'], [3, 'three members']]) {
    await page.evaluate(async (members) => {
      const { open } = await import('/node_modules/kvorum/browser/index.js');
      globalThis.etcd = await open({ dir: `data-${members}`, members });
    }, members);
    for (const callers of CALLERS) {
      const ms = TURNS * TURN_MS / 2;
      const times = await page.evaluate(putsInPage, [callers, ms]);
      const rate = Math.round(1000 * times.length / ms);
      line(what, callers, rate, at(times, 0.5).toFixed(2), at(times, 0.99).toFixed(2));
    }
    await page.evaluate(() => etcd.close());
  }
}, { timeout: 300_000 });

// Runs in the page, where `etcd` is a client of the package.
async function putsInPage([callers, ms]) {
  const times = [];
  const end = performance.now() + ms;
  const value = 'x'.repeat(256);
  let count = 0;
  await Promise.all(Array.from({ length: callers }, async () => {
    while (performance.now() < end) {
      count += 1;
      const begun = performance.now();
      await etcd.put(`k${count % 10_000}`, value);
      times.push(performance.now() - begun);
    }
  }));
  return times;
}
