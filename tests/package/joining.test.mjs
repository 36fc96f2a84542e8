// A member that joins takes as long as its data needs, and its program can watch and cancel that.

import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setImmediate } from 'node:timers/promises';

import { SharedDirectory } from '../../worker/package/browser/sharing/shared-directory.js';
import { paced } from '../../worker/package/host/guest.js';
import { untilServed } from '../../worker/package/host/joining.js';
import { ctl } from '../lib/etcdctl.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';
import { fill, startSlowLine } from '../lib/slow_line.mjs';
import { until } from '../lib/until.mjs';

test('a start stalls only a minute after its last progress', async () => {
  const cluster = {};
  let seconds = 0;
  const attempt = async (_, hasStalled) => {
    seconds += 1;
    if (seconds <= 500 && seconds % 50 === 0) cluster.onprogress({});
    return hasStalled();
  };
  await untilServed(cluster, {}, attempt, () => 1000 * seconds);
  assert.equal(seconds, 561);
});

scene('a program sees how far a join is, cancels it, and tries again', async (stage) => {
  const [server] = await stage.servers(['a'], { shortTimeouts: true });
  await fill(server.url, 1_000_000);
  const line = await startSlowLine(stage, 400_000, new URL(server.url).port);
  const link = (await ctl(server, 'member', 'invite')).trim().replace(server.url, line.url);
  const project = await Project.unpack(stage.dir);
  const said = await project.run(`
    import { open } from 'kvorum';
    const options = { join: ${JSON.stringify(link)}, dir: 'guest' };
    const cancel = new AbortController();
    const joining = { signal: cancel.signal, onProgress: () => cancel.abort('enough') };
    const reason = await open({ ...options, joining }).catch((reason) => reason);
    const steps = [];
    const etcd = await open({ ...options, joining: { onProgress: (step) => steps.push(step) } });
    await etcd.close();
    console.log(JSON.stringify({ reason, steps }));
  `);
  const { reason, steps } = JSON.parse(said);
  assert.equal(reason, 'enough');
  assert.equal(Math.round(steps.at(-1).totalBytes / 100_000), 10, said);
  assert.ok(steps.at(-1).receivedBytes > steps[0].receivedBytes, said);
});

scene(
  'a guest gets the log once despite bursts, and leaves if it has no directory',
  async (stage) => {
    const [server] = await stage.servers(['a'], { shortTimeouts: true });
    await fill(server.url, 1_500_000);
    const line = await startSlowLine(stage, 400_000, new URL(server.url).port);
    const link = await ctl(server, 'member', 'invite', '--uses', '2');
    const project = await Project.unpack(stage.dir);
    const join = (onProgress) =>
      project.run(`
      import { open } from 'kvorum';
      const join = ${JSON.stringify(link.trim().replace(server.url, line.url))};
      await open({ join, name: 'visitor', joining: { onProgress({ receivedBytes }) { ${onProgress} } } })
        .then((etcd) => etcd.close(), (error) => error === 'enough' || Promise.reject(error));
    `);
    const hasLeft = async () => !(await ctl(server, 'member', 'list')).includes('visitor');
    line.up.burstMs = 500;
    await join('');
    assert.ok(line.down.bytes < 1_800_000, `${line.down.bytes} bytes`);
    await until('the guest to leave', hasLeft);
    line.up.burstMs = 0;
    await join("if (receivedBytes) throw 'enough'");
    await until('the cancelled guest to leave', hasLeft);
  },
);

test('a tab waits for the join of its directory until it is cancelled', async () => {
  const cancel = new AbortController();
  let tick;
  let knocks = 0;
  const browser = {
    locks: { request: async (_name, _options, hold) => hold({}) },
    channel: () => ({ postMessage: () => (knocks += 1), close() {} }),
    newId: () => 'id',
    now: () => 0,
    isVisible: () => true,
    isFrozen: () => false,
    isLeaving: () => false,
    subscribe: (onTick) => (tick = onTick) && (() => {}),
  };
  const start = () => new Promise((_, reject) => (cancel.signal.onabort = reject));
  const directory = { path: 'd', exists: async () => true, start, close() {}, joining: cancel };
  const opened = SharedDirectory.open(browser, directory);
  for (let second = 0; second < 200; second += 1) await setImmediate(tick());
  assert.ok(knocks >= 200, 'a client that has given up stops knocking');
  cancel.abort(new Error('enough'));
  await assert.rejects(opened, /enough/);
});

test('a function join that fails is asked ever less often', async () => {
  const asked = [];
  let second = 0;
  const join = paced(
    () => Promise.reject(new Error(asked.push(second))),
    () => 1000 * second,
  );
  for (; second < 100; second += 1) await assert.rejects(join());
  assert.deepEqual(asked, [0, 1, 5, 21, 81]);
});
