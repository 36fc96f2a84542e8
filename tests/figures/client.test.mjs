// The client in Node: namespaces, one hot key, and calls and views at ten times their size.
// `cargo xtask figures client` runs this. KVORUM_ANCHOR may name the tarball of another release.

import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { need } from '../lib/env.mjs';

const VALUE = 'v'.repeat(256);
const ALL = { prefix: true };
const [WARM_UP_ROUNDS, ROUNDS] = [3, 8];

const times = (length, make) => Array.from({ length }, (_, index) => make(index));
const shown = (cell) => (typeof cell === 'number' ? Number(cell.toPrecision(3)) : cell);
const row = (...cells) => console.log(`| ${cells.map(shown).join(' | ')} |`);

function head(...names) {
  row(...names);
  row('---', ...names.slice(1).map(() => '---:'));
}

/** Not a test of Node's runner, whose hooks would make each promise slower. */
async function table(measure) {
  const dir = mkdtempSync(join(tmpdir(), 'kvorum-test-'));
  await measure({ dir }).finally(() => rmSync(dir, { recursive: true }));
}

function load({ dir }, variable = 'KVORUM_PACKAGE') {
  mkdirSync(join(dir, variable));
  execFileSync('tar', ['-xzf', need(variable), '-C', join(dir, variable)]);
  return import(pathToFileURL(join(dir, variable, 'package/node/index.js')));
}

async function cpuMs(work) {
  const before = process.cpuUsage();
  await work();
  const { user, system } = process.cpuUsage(before);
  return (user + system) / 1000;
}

/** The mean CPU time of the work for each client. They take turns. */
async function inTurns(clients, work) {
  const spent = clients.map(() => 0);
  for (let round = -WARM_UP_ROUNDS; round < ROUNDS; round += 1) {
    for (const [index, etcd] of clients.entries()) {
      const ms = await cpuMs(() => work(etcd));
      if (round >= 0) spent[index] += ms / ROUNDS;
    }
  }
  return spent;
}

async function fill(etcd, count) {
  for (let from = 0; from < count; from += 100)
    await etcd.txn({ then: times(100, (index) => ({ put: [`${1e6 + from + index}`, VALUE] })) });
}

// Calls in a namespace.
await table(async (stage) => {
  const { open } = await load(stage);
  const clients = [await open(), (await open()).namespace('app/')];
  for (const etcd of clients) await fill(etcd, 5000);
  head('CPU µs', 'plain', 'in a namespace', 'ratio');
  for (const [name, count, call] of [
    ['put', 5000, (etcd, index) => etcd.put(`${1e6 + index}`, VALUE)],
    ['get', 5000, (etcd, index) => etcd.get(`${1e6 + index}`)],
    ['range of 100', 200, (etcd, index) => etcd.get(`${1e4 + (index % 50)}`, ALL)],
  ]) {
    const [plain, inner] = await inTurns(clients, async (etcd) => {
      for (let index = 0; index < count; index += 1) await call(etcd, index);
    });
    row(name, (1000 * plain) / count, (1000 * inner) / count, inner / plain);
  }
});

// One hot key.
await table(async (stage) => {
  const variables = ['KVORUM_PACKAGE', 'KVORUM_ANCHOR'].filter((name) => process.env[name]);
  const packages = await Promise.all(variables.map((name) => load(stage, name)));
  const server = await packages[0].open({ listen: 'http://127.0.0.1:0' });
  const put = (etcd) => etcd.put('k', VALUE);
  head(
    'writes of one key at once, CPU µs each',
    ...['this build', 'anchor'].slice(0, packages.length),
  );
  for (const [name, count, start, write] of [
    ['puts in memory', 4000, ({ open }) => open(), put],
    ['increments in memory', 1000, ({ open }) => open(), (etcd) => etcd.increment('n')],
    [
      'puts in a directory',
      2000,
      ({ open }, index) => open({ dir: join(stage.dir, `${index}`) }),
      put,
    ],
    ['puts with three members', 500, ({ open }) => open({ members: 3 }), put],
    ['puts over HTTP', 100, ({ connect }) => connect(server.url), put],
  ]) {
    const clients = await Promise.all(packages.map(start));
    const spent = await inTurns(clients, (etcd) => Promise.all(times(count, () => write(etcd))));
    row(name, ...spent.map((ms) => (1000 * ms) / count));
    for (const etcd of clients) await etcd.close();
  }
  await server.close();
});

// Calls and views at ten times their size.
await table(async (stage) => {
  const { open } = await load(stage);
  const read = async (items, count) => {
    const iterator = items[Symbol.asyncIterator]();
    for (let left = count; left > 0; left -= 1) await iterator.next();
    await iterator.return();
  };
  const measure = async (count) => {
    const etcd = await open();
    const lists = etcd.live('', ALL)[Symbol.asyncIterator]();
    const spent = {};
    for (const [name, work] of Object.entries({
      'transactions of 100 puts': () => fill(etcd, count),
      '`get` of all': () => etcd.get('', ALL),
      '`list()`': () => read(etcd.list(), count),
      '`list()` backwards': () => read(etcd.list('', { order: 'descend' }), count),
      '`watch` of the history': () => read(etcd.watch('', { ...ALL, revision: 1 }), count),
      'first list of `live()`': () => lists.next(),
      'deletion of all under `live()`': () => etcd.delete('', ALL).then(() => lists.next()),
    }))
      spent[name] = await cpuMs(work);
    await etcd.close();
    return spent;
  };
  await measure(10_000);
  const [small, large] = [await measure(10_000), await measure(100_000)];
  head('CPU ms', '10,000 keys', '100,000 keys', 'ratio');
  for (const name in small) row(name, small[name], large[name], large[name] / small[name]);
});
