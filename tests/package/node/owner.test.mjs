// A member's directory has one owner, by a file lock or by claims.

import assert from 'node:assert/strict';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';

import { need } from '../../lib/env.mjs';
import { scene } from '../../lib/scene.mjs';
import { until } from '../../lib/until.mjs';

const SCRIPT = fileURLToPath(new URL('contender.mjs', import.meta.url));
const NODE = [process.execPath];
const BUN = [need('BUN')];
const DENO = [need('DENO'), 'run', '--quiet', '--no-prompt', '--allow-read', '--allow-write'];
const CONTAINER = ['unshare', '--user', '--map-root-user', '--pid', '--fork', '--kill-child'];
const IN_USE = /is in use/;

/** Node with a function of one of its modules replaced. */
const nodeWith = (name, change) => [
  ...NODE,
  '--import',
  `data:text/javascript,import it from 'node:${name}'; ${change}; (await import('node:module')).syncBuiltinESMExports()`,
];
const WITHOUT_SOCKETS = nodeWith('net', 'it.createServer = () => { throw new Error() }');
const ON_NFS = nodeWith('fs', 'it.statfsSync = () => ({ type: 0x6969 })');

/** Without `locks`, its program `flock` locks nothing. */
function contender(stage, dir, [program, ...flags], locks) {
  writeFileSync(join(stage.dir, 'new'), '#!/bin/sh\n', { mode: 0o755 });
  renameSync(join(stage.dir, 'new'), join(stage.dir, 'flock'));
  const env = {
    ...process.env,
    PATH: locks ? process.env.PATH : `${stage.dir}:${process.env.PATH}`,
  };
  const child = spawn(program, [...flags, SCRIPT, dir], {
    env,
    stdio: ['pipe', 'pipe', 'inherit'],
  });
  const closed = once(child, 'close');
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const ask = async (line) => {
    child.stdin.write(`${line}\n`);
    return (await lines.next()).value;
  };
  const end = () => (child.kill('SIGKILL'), closed);
  return stage.ends({ child, open: () => ask('open'), close: () => ask('close'), end });
}

function linuxScene(name, play) {
  scene(name, (stage) =>
    process.platform === 'linux' ? play(stage) : console.log('SKIPPED: it needs Linux'),
  );
}

for (const [way, locks, runtimes, play] of [
  ['a lock', true, [NODE, BUN, DENO], scene],
  ['claims', false, [NODE, BUN], linuxScene],
]) {
  play(`by ${way}, one of many gets a long path after each crash`, async (stage) => {
    const dir = join(stage.dir, 'long'.repeat(50));
    let all = [...runtimes, ...runtimes].map((runtime) => contender(stage, dir, runtime, locks));
    await Promise.all(all.map((one) => one.close()));
    while (all.length > 0) {
      const answers = await Promise.all(all.map((one) => one.open()));
      assert.deepEqual(
        answers.filter((answer) => !IN_USE.test(answer)),
        ['open'],
      );
      const winner = all[answers.indexOf('open')];
      await winner.end();
      all = all.filter((one) => one !== winner);
    }
    assert.equal(readdirSync(dir, { recursive: true }).length, locks ? 2 : 3, 'nothing piles up');
  });

  play(`by ${way}, a paused owner keeps its directory, but not a copy`, async (stage) => {
    const [dir, copy] = [join(stage.dir, 'd'), join(stage.dir, 'copy')];
    const owner = contender(stage, dir, NODE, locks);
    assert.equal(await owner.open(), 'open');
    owner.child.kill('SIGSTOP');
    if (!locks) await fillBacklog(join(dir, 'lock', readdirSync(join(dir, 'lock'))[0]));
    const others = runtimes.map((runtime) => contender(stage, dir, runtime, locks));
    for (const other of others) assert.match(await other.open(), IN_USE);
    execFileSync('cp', ['-a', dir, copy]);
    assert.equal(await contender(stage, copy, NODE, locks).open(), 'open');
    owner.child.kill('SIGCONT');
    await owner.close();
    for (const other of others)
      assert.deepEqual([await other.open(), await other.close()], ['open', 'close']);
    assert.deepEqual(readdirSync(dir), locks ? ['lock'] : []);
  });

  play(`by ${way}, containers exclude each other until one is killed`, async (stage) => {
    if (spawnSync(CONTAINER[0], [...CONTAINER.slice(1), 'true']).status !== 0) {
      console.log('SKIPPED: this machine allows no namespaces');
      return;
    }
    const start = () => contender(stage, join(stage.dir, 'd'), [...CONTAINER, ...NODE], locks);
    const first = start();
    assert.equal(await first.open(), 'open');
    const second = start();
    assert.match(await second.open(), /in use by process 1, perhaps in another container/);
    await first.end();
    await until('the second to own it', async () => (await second.open()) === 'open');
  });

  play(`by ${way}, Node and a server exclude each other`, async (stage) => {
    const [server] = await stage.servers(['a'], { start: [] });
    const node = contender(stage, server.dir, NODE, locks);
    assert.equal(await node.open(), 'open');
    const flags = [
      '--data-dir',
      server.dir,
      '--listen-client-urls',
      server.url,
      '--advertise-client-urls',
      server.url,
      '--listen-peer-urls',
      server.peer,
    ];
    const refused = spawnSync(need('KVORUM_BIN'), ['server', ...flags], { timeout: 60_000 });
    assert.match(`${refused.stderr}`, locks ? IN_USE : /lock cannot be opened/);
    await node.close();
    await server.start();
    assert.match(await node.open(), locks ? IN_USE : /cannot tell .* install flock, or remove/);
    await server.kill();
    if (!locks) rmSync(join(server.dir, 'lock'));
    assert.equal(await node.open(), 'open');
  });
}

async function fillBacklog(path) {
  await assert.rejects(
    async () => {
      for (;;) {
        const socket = connect(path);
        await once(socket, 'connect');
        socket.destroy();
      }
    },
    { code: 'EAGAIN' },
  );
}

linuxScene(
  'a process that can lock files respects a claim, with or without a socket',
  async (stage) => {
    for (const runtime of [NODE, WITHOUT_SOCKETS]) {
      const dir = join(stage.dir, 'd');
      const [owner, other] = [
        contender(stage, dir, runtime, false),
        contender(stage, dir, NODE, true),
      ];
      assert.equal(await owner.open(), 'open');
      assert.match(await other.open(), /is in use|cannot tell/);
      assert.match(await contender(stage, dir, DENO, true).open(), /cannot tell/);
      await owner.end();
      assert.deepEqual([await other.open(), await other.close()], ['open', 'close']);
    }
  },
);

linuxScene(
  'a claim from another kernel has ended only if it is a socket on a local disk',
  async (stage) => {
    const onDisk = nodeWith('fs', 'it.statfsSync = () => ({ type: 0xef53 })');
    for (const runtime of [NODE, WITHOUT_SOCKETS]) {
      const [dir, folder] = [join(stage.dir, 'd'), join(stage.dir, 'd/lock')];
      const owner = contender(stage, dir, runtime, false);
      assert.equal(await owner.open(), 'open');
      await owner.end();
      const [claim] = readdirSync(folder);
      renameSync(join(folder, claim), join(folder, `0${claim}`));
      assert.match(await contender(stage, dir, ON_NFS, false).open(), /if it has ended, remove/);
      const local = contender(stage, dir, onDisk, false);
      assert.match(await local.open(), runtime === NODE ? /^open$/ : /cannot tell/);
      await local.close();
    }
  },
);
