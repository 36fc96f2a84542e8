// `open()` in Node, beside SQLite in memory (native and in wasm), and etcd through the client etcd3.
// `cargo xtask figures node` runs this; it asserts nothing about times.

import { execFile, execFileSync } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { startEtcd } from '../lib/etcd.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

// Version 13 of better-sqlite3 does not run on Node 20.
const OTHERS = ['better-sqlite3@12', 'etcd3@1.1.2'];
const SQLITE_WASM = '@sqlite.org/sqlite-wasm@3.55.0-build1';
const STARTS = 15;
const SECONDS = process.env.BENCH_SECONDS ?? '3';
/** The rows that are given as the time of one call. */
const TIMED = { range: 'range of 5,000 keys', txn: 'transaction of 100 puts' };

const line = (...cells) => console.log(`| ${cells.join(' | ')} |`);
const perSecond = (rate) => (Math.round(rate / 100) * 100).toLocaleString('en');
const milliseconds = (rate) => (1000 / rate).toPrecision(3);

scene(
  'stores of a Node process',
  async (stage) => {
    const project = await Project.create(stage.dir);
    await project.install(OTHERS);
    await cp(new URL('stores/node.js', import.meta.url), join(project.dir, 'node.js'));
    const etcd = await startEtcd(stage);
    const args = ['node.js', SECONDS, 'kvorum', 'sqlite', `etcd3=${etcd.url}`];
    const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: project.dir });
    line('', 'callers', 'unit', '`open()`', 'better-sqlite3', 'etcd by etcd3');
    line('---', '---:', '---', '---:', '---:', '---:');
    for (const { name, callers, rates } of JSON.parse(stdout)) {
      if (name in TIMED) line(TIMED[name], callers, 'ms', ...rates.map(milliseconds));
      else line(name, callers, 'per second', ...rates.map(perSecond));
    }
  },
  { timeout: 900_000 },
);

scene('CPU time beside SQLite in wasm', async (stage) => {
  const project = await Project.create(stage.dir);
  await project.install([SQLITE_WASM]);
  await cp(new URL('stores/node.js', import.meta.url), join(project.dir, 'node.js'));
  const run = (...args) =>
    JSON.parse(execFileSync(process.execPath, ['node.js', ...args], { cwd: project.dir }));
  const row = (name, [ours, theirs]) =>
    line(name, ours.toPrecision(3), theirs.toPrecision(3), (ours / theirs).toFixed(1));
  const names = ['kvorum', 'sqliteWasm'];
  const starts = Array.from({ length: STARTS }, () => names.map((name) => run('start', name)));
  const median = (place) => starts.map((pair) => pair[place]).sort((a, b) => a - b)[STARTS >> 1];
  line('CPU ms', '`open()`', 'sqlite-wasm', 'ratio');
  line('---', '---:', '---:', '---:');
  row('from the import to the first put', [median(0), median(1)]);
  for (const { name, callers, cpuMs } of run(SECONDS, ...names)) {
    if (callers === 1) row(TIMED[name] ?? name, cpuMs);
  }
});
