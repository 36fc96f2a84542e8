// `open({ dir })` on a disk that another program fills, and `openStore` on one that it fills.

import assert from 'node:assert/strict';
import { spawnSync } from 'node:child_process';
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from '../lib/env.mjs';
import { Project } from '../lib/package.mjs';
import { scene } from '../lib/scene.mjs';

const RUNTIMES = {
  Node: [process.execPath],
  Deno: [need('DENO'), 'run', '--quiet', '--node-modules-dir=manual', '--allow-all'],
  Bun: [need('BUN')],
};

/** Runs the program that follows it with a small disk in the folder `disk`. */
const ON_SMALL_DISK = [
  '-rm',
  'sh',
  '-c',
  'mount -t tmpfs -o size=200m tmpfs disk && exec "$@"',
  'sh',
];

// A member that did not measure its disk would keep the third alarm for longer than a script may run.
const INCIDENTS = `
  import { spawnSync } from 'node:child_process';
  import { rmSync } from 'node:fs';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { open } from 'kvorum';
  const etcd = await open({ dir: 'disk/data' });
  const refusal = (value) => etcd.put('key', value).then(() => undefined, (error) => error);
  for (let incident = 0; incident < 3; incident += 1) {
    spawnSync('sh', ['-c', 'cat /dev/zero >disk/other']);
    let error;
    while (!error?.message.includes('space exceeded')) error = await refusal('v'.repeat(100_000));
    console.log(error.message);
    rmSync('disk/other');
    while (await refusal('v')) await sleep(100);
  }
  await etcd.close();`;

for (const [name, runtime] of Object.entries(RUNTIMES)) {
  scene(
    `in ${name}, writes go on by themselves each time that a full disk is freed`,
    async (stage) => {
      const project = await Project.unpack(stage.dir);
      await mkdir(join(project.dir, 'disk'));
      if (spawnSync('unshare', [...ON_SMALL_DISK, 'true'], { cwd: project.dir }).status !== 0) {
        console.log('SKIPPED: it cannot mount a small disk');
        return;
      }
      const printed = await project.run(INCIDENTS, ['unshare', ...ON_SMALL_DISK, ...runtime]);
      assert.equal(printed.match(/the disk is full/g)?.length, 3, printed);
    },
    { long: true },
  );
}

const LONG_KEYS = `
  import { setTimeout as sleep } from 'node:timers/promises';
  import { openStore } from 'kvorum';
  const store = await openStore({ dir: 'disk/data' });
  const keyOf = (number) => String(number).padStart(6, '0').padEnd(1000, 'q');
  const succeeds = (call, kind) =>
    call.then(() => true, (error) => (error.kind === kind ? sleep(500) : Promise.reject(error)));
  for (const step of [100, 100_000]) {
    let count = 0;
    for (let refusals = 0; refusals < 4; ) {
      const then = Array.from({ length: 50 }, (_, more) => ({ put: [keyOf(count + more), 'v'] }));
      if (await succeeds(store.txn({ then }), 'NoSpace')) count += 50;
      else refusals += 1;
    }
    for (let first = 0; first < count; ) {
      const deletion = store.delete(keyOf(first), { rangeEnd: keyOf(first + step) });
      if (await succeeds(deletion, 'NoSpaceToDelete')) first += step;
    }
    while (!(await succeeds(store.put(keyOf(0), 'v'), 'NoSpace')));
    console.log('keys:', (await store.get('', { prefix: true, countOnly: true })).count);
  }
  await store.close();`;

scene(
  'a full store of long keys takes puts after they are deleted, in steps or at once',
  async (stage) => {
    const project = await Project.unpack(stage.dir);
    await mkdir(join(project.dir, 'disk'));
    const onTinyDisk = ON_SMALL_DISK.map((word) => word.replace('200m', '5m'));
    if (spawnSync('unshare', [...onTinyDisk, 'true'], { cwd: project.dir }).status !== 0) {
      console.log('SKIPPED: it cannot mount a small disk');
      return;
    }
    const printed = await project.run(LONG_KEYS, ['unshare', ...onTinyDisk, process.execPath]);
    assert.equal(printed.match(/keys: 1$/gm)?.length, 2, printed);
  },
  { long: true },
);
