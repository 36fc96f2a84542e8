// A store beside a plain Durable Object under workerd: waking, puts, memory, and what Cloudflare bills.
// `cargo xtask figures store` runs this on Linux, whose /proc has a process's CPU time and memory. It
// asserts nothing about times.

import assert from 'node:assert/strict';
import { readFile, readdir } from 'node:fs/promises';

import { scene } from '../lib/scene.mjs';
import { sleep, until } from '../lib/until.mjs';
import { Stores } from '../lib/stores.mjs';

const KINDS = ['store', 'plain'];
const LARGE_MB = 100;
const WAKINGS = 9;
const MEASURE_MS = 1000 * Number(process.env.BENCH_SECONDS ?? 6);
const [PUTS_OF_TURN, CALLS_OF_TURN] = [128, 500];
const SMALL_STORES = 200;
const MIB = 1024 * 1024;
const TIMEOUT = { timeout: 600_000 };

const median = (numbers) => numbers.toSorted((a, b) => a - b)[Math.floor(numbers.length / 2)];
const shown = (cell) =>
  typeof cell === 'number' ? Number(cell.toFixed(cell < 100 ? 2 : 0)) : cell;
const row = (...cells) => console.log(`| ${cells.map(shown).join(' | ')} |`);

function head(...names) {
  row(...names);
  row('---', ...names.slice(1).map(() => '---:'));
}

/** The process of workerd with counting-worker.js. */
class Bench {
  static async start(stage) {
    const main = await readFile(new URL('counting-worker.js', import.meta.url), 'utf8');
    const stores = await Stores.start(stage, {
      main,
      classes: { STORES: 'Store', PLAIN: 'Plain' },
    });
    return Object.assign(new Bench(), { stores });
  }

  async act(action, ...args) {
    const response = await fetch(`${this.stores.url}/${action}`, {
      method: 'POST',
      body: JSON.stringify(args),
    });
    assert.equal(response.status, 200, this.stores.log.slice(-2000));
    return response.json();
  }

  /** A new process has compiled nothing, and has no garbage. */
  async restart() {
    await this.stores.kill();
    await this.stores.run();
  }

  async usage() {
    const dir = `/proc/${this.stores.pid}`;
    let cpuMs = 0;
    for (const thread of await readdir(`${dir}/task`)) {
      cpuMs +=
        parseInt(await readFile(`${dir}/task/${thread}/schedstat`, 'utf8').catch(() => '0'), 10) /
        1e6;
    }
    const residentBytes =
      1024 * Number(/VmRSS:\s*(\d+)/.exec(await readFile(`${dir}/status`, 'utf8'))[1]);
    return { cpuMs, residentBytes };
  }

  /** By how much the work raises each counter. */
  async measure(work) {
    const before = { ...(await this.act('counts')), ...(await this.usage()) };
    await work();
    const after = { ...(await this.usage()), ...(await this.act('counts')) };
    return Object.fromEntries(Object.keys(after).map((name) => [name, after[name] - before[name]]));
  }

  /** The medians for the first answer after `end`. */
  async wakings(kind, name, end) {
    const all = [];
    for (let round = 0; round < WAKINGS; round += 1) {
      await end();
      all.push(await this.measure(() => this.act('get', kind, name)));
    }
    return Object.fromEntries(
      Object.keys(all[0]).map((what) => [what, median(all.map((one) => one[what]))]),
    );
  }
}

async function forBoth(measure) {
  const results = [];
  for (const kind of KINDS) results.push(await measure(kind));
  return results;
}

async function waking(bench, name, label) {
  const cold = await forBoth((kind) => bench.wakings(kind, name, () => bench.restart()));
  const warm = await forBoth((kind) =>
    bench.wakings(kind, name, () => bench.act('evict', kind, name)),
  );
  row(`waking ${label}: rows written`, ...warm.map(({ written }) => written));
  row(`waking ${label}: rows read`, ...warm.map(({ read }) => read));
  row(`waking ${label}: CPU ms`, ...warm.map(({ cpuMs }) => cpuMs));
  row(`waking ${label}: CPU ms in a new process`, ...cold.map(({ cpuMs }) => cpuMs));
  row(`waking ${label}: wasm MiB`, cold[0].wasmBytes / MIB, '');
}

/** Both objects take short turns, so that both meet the same load on the machine. */
async function puts(bench, callers) {
  const turn = async (kind) => {
    const begun = performance.now();
    await bench.act('puts', kind, `speed-${callers}`, PUTS_OF_TURN / callers, callers);
    return performance.now() - begun;
  };
  const turns = [];
  for (const end = performance.now() + 2 * MEASURE_MS; performance.now() < end;)
    turns.push(await forBoth(turn));
  // The first turns wait for the compiler.
  const warm = turns.slice(Math.floor(turns.length / 4));
  const [ours, plain] = KINDS.map(
    (_, kind) => (1000 * PUTS_OF_TURN * warm.length) / warm.reduce((sum, ms) => sum + ms[kind], 0),
  );
  const label = callers === 1 ? 'one caller' : `${callers} callers`;
  row(`puts a second, ${label}`, Math.round(ours), Math.round(plain));
  row('the same as a share', ours / plain, 1);
}

async function manyStores(bench) {
  const names = Array.from({ length: SMALL_STORES }, (_, index) => `small-${index}`);
  const all = await forBoth(async (kind) => {
    for (const name of names) await bench.act('puts', kind, name, 10);
    await bench.restart();
    // All at once, so that none is evicted before the last is awake.
    return bench.measure(() => Promise.all(names.map((name) => bench.act('puts', kind, name, 1))));
  });
  row(`${SMALL_STORES} small stores awake: wasm MiB`, all[0].wasmBytes / MIB, '');
  row(
    `${SMALL_STORES} small stores awake: growth of the process, MiB`,
    ...all.map(({ residentBytes }) => residentBytes / MIB),
  );
}

scene(
  'a store beside a plain Durable Object',
  async (stage) => {
    const bench = await Bench.start(stage);
    head('', 'store', 'plain object');
    await forBoth((kind) => bench.act('get', kind, 'empty'));
    await waking(bench, 'empty', 'empty');

    await bench.restart();
    const [writing] = await forBoth((kind) =>
      bench.measure(async () => {
        for (let mb = 0; mb < LARGE_MB; mb += 1) await bench.act('putMegabyte', kind, 'large', mb);
      }),
    );
    await waking(bench, 'large', `with ${LARGE_MB} MB`);
    await bench.restart();
    const reading = await bench.measure(async () =>
      assert.equal(await bench.act('readAll', 'large'), LARGE_MB * 1e6),
    );
    row(`writing ${LARGE_MB} MB: wasm MiB`, writing.wasmBytes / MIB, '');
    row(`listing and backing up ${LARGE_MB} MB: wasm MiB`, reading.wasmBytes / MIB, '');

    await bench.restart();
    for (const callers of [1, 32]) await puts(bench, callers);
    await manyStores(bench);
  },
  TIMEOUT,
);

scene(
  'the CPU time of a call',
  async (stage) => {
    const bench = await Bench.start(stage);
    head('CPU µs', 'store', 'plain object', 'ratio');
    for (const call of ['put', 'put with `ttl`', 'increment', 'get', 'range of 100']) {
      if (/get|range/.test(call)) await forBoth((kind) => bench.act('fill', kind, call));
      const turn = (kind) => bench.measure(() => bench.act('repeat', kind, call, CALLS_OF_TURN));
      const turns = [];
      while (turns.length < WAKINGS) turns.push(await forBoth(turn));
      const [ours, plain] = KINDS.map(
        (_, kind) => (1000 * median(turns.map((one) => one[kind].cpuMs))) / CALLS_OF_TURN,
      );
      row(call, ours, plain, ours / plain);
    }
  },
  TIMEOUT,
);

// docs/edge-data.md makes a month's cost of this table.
scene(
  'requests and rows of a store',
  async (stage) => {
    const bench = await Bench.start(stage);
    const name = 'billed';
    const evict = () => bench.act('evict', 'store', name);
    const each = async (label, times, work) => {
      const { requests, written, read } = await bench.measure(async () => {
        for (let done = 0; done < times; done += 1) await work();
      });
      row(label, requests / times, written / times, read / times);
    };
    const asleep = (work) => () => evict().then(work);
    const put = () => bench.act('puts', 'store', name, 1);
    const get = () => bench.act('get', 'store', name);

    head('', 'requests', 'rows written', 'rows read');
    await each('the first put of a new store', 1, put);
    const newBytes = await bench.act('databaseBytes', 'store', name);
    await each('a put', 3000, put);
    const bytes = await bench.act('databaseBytes', 'store', name);
    await each('a put that overwrites, with its share of compactions', 3000, () =>
      bench.act('overwrite', 'compacted'),
    );
    // The last compaction may have left an alarm.
    await sleep(MEASURE_MS);
    await each('a get', 100, get);
    await each(`${MEASURE_MS / 1000} s at rest`, 1, () => sleep(MEASURE_MS));
    await each('a put that wakes the store', 100, asleep(put));
    await each('a get that wakes the store', 100, asleep(get));
    for (const other of ['a reaction', 'a reaction that puts']) {
      const putAndRest = async () => {
        await bench.act('evict', 'store', other);
        await bench.act('puts', 'store', other, 1);
        const { requests } = await bench.act('counts');
        await until('the alarm', async () => (await bench.act('counts')).requests > requests);
        await sleep(200);
      };
      await putAndRest();
      await each(`a put that wakes the store, with ${other}`, 3, putAndRest);
    }
    await each('a put with `ttl`, and its expiry', 3, async () => {
      await bench.act('putWithTtl', name, 2);
      // A request would end the lease in place of the alarm.
      const { requests } = await bench.act('counts');
      await until('the alarm', async () => (await bench.act('counts')).requests > requests);
      await sleep(200);
    });
    // The client renews a lease three times in its TTL, so the alarm for an older deadline fires now and then.
    const { ID } = await bench.act('call', name, 'lease/grant', { TTL: 3 });
    const renew = () => sleep(1000).then(() => bench.act('call', name, 'lease/keepalive', { ID }));
    await each('the renewal of a lease, with its share of alarms', 12, renew);
    head('', 'database, KB');
    row('a new store', newBytes / 1000);
    row('after 3,000 puts', bytes / 1000);
  },
  TIMEOUT,
);
