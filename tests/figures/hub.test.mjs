// Which threads use the processor while callers put through a hub to three members in a tab.
// `cargo xtask figures hub` runs this, on Linux. It asserts nothing about times.

import assert from 'node:assert/strict';
import { readFile, readdir } from 'node:fs/promises';
import { connect } from 'node:http2';

import { put } from '../lib/puts.mjs';
import { scene } from '../lib/scene.mjs';

const CALLERS = 100;
const KEYS = 10_000;
const PUTS = 30_000;
const VALUE = 'x'.repeat(256);

scene('the CPU time of a put through a hub', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  await (await browser.open('/')).leader();
  const processes = [
    { id: process.pid, type: 'callers' },
    { id: hub.child.pid, type: 'hub' },
    ...(await browser.processes()),
  ];
  // A connected driver would receive every message of every socket.
  await browser.playwright.close();
  // The first puts create the keys, and wait for the optimizing compiler.
  await putAll(hub.url, KEYS);
  const before = await threadsOf(processes);
  await putAll(hub.url, PUTS);
  const parts = new Map();
  for (const [id, { part, nanos }] of await threadsOf(processes)) {
    parts.set(part, (parts.get(part) ?? 0) + nanos - (before.get(id)?.nanos ?? 0));
  }
  await browser.connectAnew();

  const total = [...parts.values()].reduce((sum, nanos) => sum + nanos);
  console.log('| | share of the CPU time |\n| --- | ---: |');
  for (const [part, nanos] of [...parts].sort((one, other) => other[1] - one[1])) {
    console.log(`| ${part} | ${Math.round((100 * nanos) / total)}% |`);
  }
});

async function putAll(url, count) {
  const session = connect(url);
  let sent = 0;
  const caller = async () => {
    while (sent < count) {
      sent += 1;
      const { status, words } = await put(session, `k${sent % KEYS}`, VALUE);
      assert.equal(status, 0, words);
    }
  };
  await Promise.all(Array.from({ length: CALLERS }, caller));
  session.close();
}

/** The row of the table and the CPU time of each thread, by its id. Ended threads are left out. */
async function threadsOf(processes) {
  const threads = new Map();
  for (const { id, type } of processes) {
    for (const thread of await readdir(`/proc/${id}/task`).catch(() => [])) {
      const read = (file) => readFile(`/proc/${id}/task/${thread}/${file}`, 'utf8');
      const [name, times] = await Promise.all([read('comm'), read('schedstat')]).catch(() => []);
      if (!times) continue;
      threads.set(thread, {
        part: partOf(type, name, Number(thread) === id),
        nanos: parseInt(times),
      });
    }
  }
  assert.ok(threads.size > 0, 'this benchmark needs the /proc of Linux');
  return threads;
}

function partOf(processType, threadName, isMainThread) {
  if (processType === 'callers' || processType === 'hub') return `the ${processType}`;
  if (threadName.startsWith('DedicatedWorker')) return 'the three members';
  return processType === 'renderer' && isMainThread ? 'the web UI' : 'the rest of Chromium';
}
