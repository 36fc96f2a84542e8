// A page as a guest beside `connect()`, and what thirty guests cost the objects.

import { cp } from 'node:fs/promises';
import { join } from 'node:path';

import { Machine, instanceOf, unpack } from '../lib/machines.mjs';
import { Peers, SECRETS } from '../lib/peers.mjs';
import { HUB_GONE, scene } from '../lib/scene.mjs';
import { startSlowLine } from '../lib/slow_line.mjs';
import { sleep, until } from '../lib/until.mjs';

const GUESTS = 30;
const ROUND_TRIP_MS = 50;
const LARGE = 'v'.repeat(1_000_000);

/** Counts the messages that all objects receive, the peak of their sockets' queues, and their wasm memory. */
const COUNTER = `
const [memories, sockets] = [[], []];
let [messages, queued] = [0, 0];
const { accept, send } = WebSocket.prototype;
WebSocket.prototype.accept = function () {
  this.addEventListener('message', () => { messages += 1; this.waiting = this.bufferedAmount; });
  sockets.push(this);
  accept.call(this);
};
WebSocket.prototype.send = function (data) {
  send.call(this, data);
  this.waiting = this.bufferedAmount;
  queued = Math.max(queued, sockets.reduce((sum, { waiting = 0 }) => sum + waiting, 0));
};
const { instantiate } = WebAssembly;
WebAssembly.instantiate = (...args) => instantiate(...args).then((it) => (memories.push(it.exports.memory), it));
globalThis.count = () => {
  const counted = { messages, queued, bytes: memories.map((it) => it.buffer.byteLength) };
  [messages, queued] = [0, 0];
  return counted;
};`;

scene('a page as a guest, and as a client', async (stage) => {
  stage.expects(/404/);
  const peers = await Peers.start(stage);
  const { dir } = peers.workerd.project;
  await cp(join(dir, 'node_modules/kvorum'), join(dir, 'public/lib'), { recursive: true });
  const line = await startSlowLine(stage, 10_000_000, new URL(peers.url).port, ROUND_TRIP_MS / 2);
  const { page } = await (await stage.browser(line)).open('/version');
  const link = (await peers.invitation()).replace(peers.url, line.url);
  const measure = async ([url, link, token]) => {
    const { open, connect } = await import('/lib/browser/index.js');
    const clients = [await open({ dir: 'd', join: link }), connect(url, { token })];
    const calls = {
      put: (etcd) => etcd.put('k', 'v'),
      'serializable get': (etcd) => etcd.get('k', { serializable: true }),
      'linearizable get': (etcd) => etcd.get('k'),
    };
    const rows = [];
    for (const [name, call] of Object.entries(calls)) {
      const times = [[], []];
      for (let n = 0; n < 82; n += 1) {
        const begun = performance.now();
        await call(clients[n % 2]);
        times[n % 2].push(performance.now() - begun);
      }
      rows.push([name, ...times.map((all) => all.sort((a, b) => a - b)[20].toFixed(1))]);
    }
    return rows;
  };
  console.log(
    `| median ms, with a round trip of ${ROUND_TRIP_MS} ms | guest | connect() |\n|---|---:|---:|`,
  );
  for (const row of await page.evaluate(measure, [line.url, link, SECRETS.TOKEN]))
    console.log(`| ${row.join(' | ')} |`);
});

scene('a page opens its copy, returns, and moves between tabs', async (stage) => {
  stage.expects(...HUB_GONE, /404|ERR_/);
  const peers = await Peers.start(stage);
  const { project } = peers.workerd;
  await cp(join(project.dir, 'node_modules/kvorum'), join(project.dir, 'public/lib'), {
    recursive: true,
  });
  await project.write('public/index.html', '<title>empty</title>');
  const line = await startSlowLine(stage, 10_000_000, new URL(peers.url).port, ROUND_TRIP_MS / 2);
  const link = (await peers.invitation()).replace(peers.url, line.url);
  const browser = await stage.browser(peers);
  const { page } = await browser.open('/');
  const timed = (tab, code) =>
    tab.evaluate(`(async () => {
      const { open } = await import('/lib/browser/index.js');
      const begun = performance.now();
      ${code};
      return performance.now() - begun;
    })()`);
  const OPEN = `window.etcd = await open({ dir: 'd', join: () => '${link}', offline: true });
    await etcd.get('k', { serializable: true })`;
  const PUT = "await etcd.put('k', 'v')";
  async function row(name, measure) {
    const times = [];
    while (times.length < 5) times.push(await measure(times.length));
    console.log(`| ${name} | ${times.sort((a, b) => a - b)[2].toFixed(0)} |`);
  }
  const reopen = () => page.evaluate('etcd.close()').then(() => timed(page, OPEN));
  await timed(page, `${OPEN}; ${PUT}`);
  console.log(`| median ms, with a round trip of ${ROUND_TRIP_MS} ms | |\n|---|---:|`);
  await row('open the copy', reopen);
  line.down.drops = true;
  await row('open it on a silent network', reopen);
  line.down.drops = false;
  line.cut(true);
  await row('open it without a network', reopen);
  line.cut(false);
  await row('open it, and put', () =>
    page.evaluate('etcd.close()').then(() => timed(page, `${OPEN}; ${PUT}`)),
  );
  const silenced = (code) =>
    sleep(1000)
      .then(line.silence)
      .then(() => timed(page, code));
  await row('a put after `online`, while the old socket is silent', () =>
    silenced(`dispatchEvent(new Event('online')); ${PUT}`),
  );
  await row('a linearizable get on a silent socket, without an event', () =>
    sleep(12_000).then(() => silenced("await etcd.get('k')")),
  );
  const { page: second } = await browser.open('/');
  await timed(second, OPEN);
  await row('a put after a switch of tabs', async (count) => {
    const tab = count % 2 ? second : page;
    await sleep(2000);
    await tab.bringToFront();
    return timed(tab, PUT);
  });
});

scene('thirty guests at three objects', async (stage) => {
  const peers = await Peers.start(stage, {}, { 'counter.js': COUNTER });
  const mb = (bytes) => (bytes / 1e6).toFixed(0);
  async function row(name, work) {
    await peers.order('count');
    const begun = performance.now();
    const before = process.cpuUsage();
    await work();
    const seconds = (performance.now() - begun) / 1000;
    const { user, system } = process.cpuUsage(before);
    const processor = ((user + system) / 1e6).toFixed(2);
    const { messages, queued, bytes } = JSON.parse(await peers.order('count'));
    const memory = [Math.max(...bytes), bytes.reduce((sum, one) => sum + one), queued].map(mb);
    console.log(
      `| ${[name, seconds.toFixed(1), processor, (messages / seconds).toFixed(0), ...memory].join(' | ')} |`,
    );
  }
  console.log(
    '| | s | s of processor in guests | messages a second | MB of the largest member | MB of all wasm | MB in sockets |',
  );
  console.log('|---|---:|---:|---:|---:|---:|---:|');
  for (let n = 0; n < 40; n += 1)
    await peers.call('kv/put', { key: btoa(`k${n}`), value: btoa(LARGE.slice(0, 100_000)) });
  await row('no guests, 4 MB of keys', () => sleep(3000));
  const guests = [];
  await row(`${GUESTS} guests join at once`, () =>
    Promise.all(
      Array.from({ length: GUESTS }, async (_, n) => guests.push(await peers.guest(`g${n}`))),
    ),
  );
  await sleep(10_000);
  await row('they idle', () => sleep(28_000));
  await row('all receive a put of 1 MB', async () => {
    await peers.call('kv/put', { key: btoa('large'), value: btoa(LARGE) });
    for (const etcd of guests) await until('a read', () => etcd.get('none'));
  });
  console.log(
    "| Cloudflare's limit | | | 500 to 1,000 for each object | | 128 with the sockets | |",
  );
});

scene('thirty guests join in simulated time', async (stage) => {
  const file = await unpack(stage, 'KVORUM_PACKAGE');
  const wasm = await instanceOf(file, 'kvorum_worker');
  const machines = [];
  /** What arrives at each time. A frame crosses the relay, so a round trip has four such delays. */
  const arrivals = [];
  let now = 1;
  const later = (then) => (arrivals[now + Math.floor(ROUND_TRIP_MS / 4)] ??= []).push(then);
  const { Tabs } = await instanceOf(file, 'kvorum_tabs');
  const send = (conn, frame) => later(() => machines[conn].member.frame(now, 0, frame));
  const relay = new Tabs('', { send, close() {} });
  function start(options) {
    const machine = new Machine(wasm, options);
    machine.boot(now);
    relay.opened(machines.push(machine) - 1, '');
    machine.member.linkUp(now, 0, false, false);
    return machine;
  }
  function runUntil(isDone) {
    for (; !isDone(); now += 1) {
      for (const arrive of arrivals[now] ?? []) arrive();
      for (const [conn, machine] of machines.entries()) {
        machine.step(now);
        for (const frame of machine.frames.splice(0)) later(() => relay.frame(conn, frame));
      }
    }
  }
  const members = ['1', '2', '3'];
  const [first] = members.map((member) => start({ member, members }));
  runUntil(() => now > 3000);
  const add = JSON.stringify({ invitation: { uses: GUESTS } });
  first.member.ask(now, 1, 1, '/v3/cluster/member/add', add);
  runUntil(() => now > 4000);
  const invitation = Buffer.from(
    JSON.parse(first.answers[0].text).invitation.key,
    'base64',
  ).toString('hex');
  const [begun, before] = [now, process.cpuUsage()];
  const names = Array.from({ length: GUESTS }, (_, n) => `g${n}`);
  const guests = names.map((member) => start({ member, members: [member], invitation }));
  runUntil(() => guests.every(({ report }) => report?.guests.includes(report.name)));
  const { user, system } = process.cpuUsage(before);
  const seconds = [(now - begun) / 1e3, (user + system) / 1e6].map((it) => it.toFixed(1));
  console.log(
    `${GUESTS} guests join in ${seconds[0]} simulated s, with ${seconds[1]} s of processor`,
  );
});
