// `open()` in Node, beside SQLite in memory, and beside the real etcd through the npm client etcd3.
// `cargo xtask figures node` runs this; it asserts nothing about times.

import { execFile } from 'node:child_process';
import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { startEtcd } from '../lib/etcd.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

// Version 13 of better-sqlite3 does not run on Node 20.
const OTHERS = ['better-sqlite3@12', 'etcd3@1.1.2'];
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
