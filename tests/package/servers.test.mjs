// The package's client at other servers, and other clients at its own.

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import { need } from '../lib/env.mjs';
import { Etcdctl } from '../lib/etcdctl.mjs';
import { Project } from '../lib/package.mjs';
import { freePorts } from '../lib/ports.mjs';
import { scene } from '../lib/scene.mjs';
import { watchProcess } from '../lib/timeouts.mjs';
import { until } from '../lib/until.mjs';
import { FIRST_LINES, SEEN } from './lines.mjs';

/** Leases, locks and elections, with what they lead to. */
const RECIPES = `
  const lease = await etcd.lease(30);
  await etcd.put('workers/1', 'here', { lease });
  await lease.revoke();
  console.log((await etcd.get('workers/1')).count, lease.signal.aborted);

  const order = [];
  await Promise.all(['a', 'b', 'c'].map((name) => etcd.lock('nightly', async ({ key }) => {
    order.push(name);
    const { count } = await etcd.get(key);
    order.push(name + count);
  })));
  console.log(order.filter((name, place) => place % 2 && name !== order[place - 1] + '1').length);

  const heard = [];
  const leadership = await etcd.campaign('boss', 'one');
  const observer = (async () => {
    for await (const { value } of etcd.observe('boss')) {
      heard.push(value);
      if (value === 'one') await leadership.proclaim('still one');
      if (value === 'still one') await leadership.resign();
      if (value === 'two') return;
    }
  })();
  const next = await etcd.campaign('boss', 'two');
  await observer;
  await next.resign();
  console.log(heard.join(), await etcd.leader('boss'));
`;

const LED = `0 true
0
one,still one,two null
`;

/** A process that ends with the test. */
function start(stage, program, args, options) {
  const child = spawn(program, args, { ...options, stdio: ['ignore', 'pipe', 'inherit'] });
  watchProcess(program, child);
  stage.ends({
    async end() {
      if (child.exitCode !== null || child.signalCode !== null) return;
      child.kill('SIGKILL');
      await once(child, 'exit');
    },
  });
  return child;
}

scene('one client for etcd itself, kvorum server, and members in its process', async (stage) => {
  const project = await Project.create(stage.dir);
  const ports = await freePorts(3);
  const [client, peer, nobody] = ports.map((port) => `http://127.0.0.1:${port}`);
  start(stage, need('ETCD'), [
    '--data-dir', join(stage.dir, 'etcd'), '--log-level', 'error',
    '--listen-client-urls', client, '--advertise-client-urls', client,
    '--listen-peer-urls', peer, '--initial-advertise-peer-urls', peer,
    '--initial-cluster', `default=${peer}`,
  ]);
  const [server] = await stage.servers(['a']);
  const script = (etcd) => `
    import { connect, open } from 'kvorum';
    const etcd = ${etcd};
    ${FIRST_LINES} ${RECIPES}
    await etcd.close();
  `;
  const clients = [
    `connect(['${nobody}', '${client}'])`, `connect('${server.url}')`, 'await open({ members: 3 })',
  ];
  for (const one of clients) assert.equal(await project.run(script(one)), SEEN + LED, one);
});

scene('npx kvorum serves etcdctl, and keeps its data', async (stage) => {
  const project = await Project.create(stage.dir);
  const serve = async () => {
    // What npx runs.
    const program = join(project.dir, 'node_modules/.bin/kvorum');
    const args = ['--listen-client-urls', 'http://127.0.0.1:0'];
    const child = start(stage, program, args, { cwd: project.dir });
    let said = '';
    child.stdout.on('data', (text) => (said += text));
    const [, url] = await until('it to serve', () => /ready: (\S+)/.exec(said));
    return { child, etcdctl: new Etcdctl(url.replace('http://', '')), url };
  };
  const first = await serve();
  assert.equal(await first.etcdctl.run('put', 'of/etcdctl', 'value'), 'OK\n');
  assert.equal(await first.etcdctl.run('get', '--prefix', 'of/'), 'of/etcdctl\nvalue\n');
  assert.match(await first.etcdctl.run('lease', 'grant', '100'), /granted with TTL\(100s\)/);
  assert.equal(await first.etcdctl.run('lock', 'name', 'echo', 'locked'), 'locked\n');
  // What is made of several calls is there, too.
  const ask = async (path, request) => {
    const init = request && { method: 'POST', body: JSON.stringify(request) };
    return (await fetch(first.url + path, init)).json();
  };
  assert.deepEqual(await ask('/health'), { health: 'true', reason: '' });
  assert.match((await ask('/version')).etcdserver, /^3\.\d+\.\d+$/);
  const held = await ask('/v3/lock/lock', { name: btoa('mine') });
  const next = ask('/v3/lock/lock', { name: btoa('mine') });
  await ask('/v3/lock/unlock', { key: held.key });
  assert.notEqual((await next).key, held.key);
  // The client of the package is one of many.
  assert.equal(await project.run(`
    import { connect } from 'kvorum';
    const etcd = connect('${first.url}');
    ${FIRST_LINES}
  `), SEEN);
  first.child.kill('SIGTERM');
  await once(first.child, 'exit');

  const second = await serve();
  assert.match(await second.etcdctl.run('get', 'bytes', '--write-out', 'fields'), /"Version" : 1/);
});

scene('npx kvorum runs the members of a hub', async (stage) => {
  const project = await Project.create(stage.dir);
  const hub = await stage.hub();
  const program = join(project.dir, 'node_modules/.bin/kvorum');
  for (const member of ['1', '2', '3']) {
    const args = ['--relay', `${hub.url.replace('http', 'ws')}/relay`, '--member', member];
    start(stage, program, [...args, '--data-dir', `data/${member}`], { cwd: project.dir });
  }
  await until('a put to be answered', async () => {
    const { out } = await hub.etcdctl.try(['put', 'k', 'v']);
    return out === 'OK\n';
  });
  assert.equal(await hub.etcdctl.value('k'), 'v');
});
