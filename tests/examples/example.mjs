// A copy of an example in an empty directory, which runs the commands of its README.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readFile, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { need } from '../lib/env.mjs';
import { Project } from '../lib/package.mjs';
import { freePorts } from '../lib/ports.mjs';
import { sleep } from '../lib/until.mjs';

/** The timeout of a scene, which may install packages or compile Leptos. */
export const SCENE = { timeout: 1_800_000 };

/** The ports that the examples print. A copy has free ones in their places. */
const PRINTED_PORTS = [2379, 5173, 8080, 8787, 8788];

/** No tool may ask its maker for anything. */
const QUIET = {
  WRANGLER_SEND_METRICS: 'false',
  WRANGLER_SEND_ERROR_REPORTS: 'false',
  WRANGLER_HIDE_BANNER: 'true',
  CLOUDFLARE_CF_FETCH_ENABLED: 'false',
  TRUNK_SKIP_VERSION_CHECK: 'true',
};

export class Example {
  /** Copies the files that git knows, and adds the npm package, as a user would. */
  static async copy(stage, name) {
    const example = Object.assign(new Example(), { stage, dir: join(stage.dir, name) });
    const free = await freePorts(PRINTED_PORTS.length);
    example.ports = Object.fromEntries(PRINTED_PORTS.map((port, index) => [port, free[index]]));
    const cwd = fileURLToPath(new URL(`../../examples/${name}`, import.meta.url));
    const { stdout } = await promisify(execFile)('git', ['ls-files'], { cwd });
    const printedPort = new RegExp(`\\b(${PRINTED_PORTS.join('|')})\\b`, 'g');
    const withFreePorts = (text) => text.replace(printedPort, (port) => example.ports[port]);
    for (const file of stdout.trim().split('\n'))
      await example.write(file, withFreePorts(await readFile(join(cwd, file), 'utf8')));
    await cp(need('KVORUM_PACKAGE'), join(example.dir, basename(need('KVORUM_PACKAGE'))));

    // Cargo passes the repository's own settings on to this process, and a user has none of them.
    const isOurs = ([name]) => /^(WASM_BINDGEN_|NODE_TEST_|KVORUM_)/.test(name);
    const inherited = Object.entries(process.env).filter((variable) => !isOurs(variable));
    example.env = { ...Object.fromEntries(inherited), ...QUIET, XDG_CONFIG_HOME: stage.dir };
    return example;
  }

  /** The README's blocks of commands. The count fails a test that would leave a new block out. */
  async blocks(count) {
    const matches = (await this.read('README.md')).matchAll(/^```sh\n(.*?)^```/gms);
    const blocks = [...matches].map(([, commands]) => commands);
    assert.equal(blocks.length, count, 'the blocks of commands in the README');
    return blocks;
  }

  /** The address of a port that the README prints. */
  url(printedPort) {
    return `http://127.0.0.1:${this.ports[printedPort]}`;
  }

  addToPath(...dirs) {
    this.env.PATH = [...dirs, this.env.PATH].join(':');
  }

  async useNode22() {
    const name = `node-${process.platform}-${process.arch}`;
    const project = await Project.unpack(this.stage.dir);
    await project.install([`${name}@22.24.0`]);
    this.addToPath(join(project.dir, 'node_modules', name, 'bin'));
  }

  read(file) {
    return readFile(join(this.dir, file), 'utf8');
  }

  async write(file, text) {
    await mkdir(dirname(join(this.dir, file)), { recursive: true });
    await writeFile(join(this.dir, file), text);
  }

  /** Runs commands to their end, and returns their standard output. */
  async run(commands) {
    const shell = this.#spawn(commands);
    const [code] = await shell.closed;
    assert.equal(code, 0, `${commands}\n${shell.log}`);
    return shell.stdout;
  }

  /** Runs commands that deploy, except for the upload, which needs an account. */
  async deploy(commands) {
    assert.match(commands, /wrangler deploy/);
    await this.run(commands.replaceAll('wrangler deploy', '$& --dry-run'));
  }

  /** Starts commands that end in a server, and waits until `url` is served. Returns the shell. */
  async serve(commands, url) {
    const shell = this.#spawn(commands);
    const isServed = () =>
      fetch(url, { signal: AbortSignal.timeout(10_000) }).then(
        ({ ok }) => ok,
        () => false,
      );
    // The scene's timeout ends the shell, and so this loop.
    while (!(await isServed())) {
      assert.ok(shell.isRunning, `${commands}\n${shell.log}`);
      await sleep(200);
    }
    return shell;
  }

  #spawn(commands) {
    const stdio = ['ignore', 'pipe', 'pipe'];
    const options = { cwd: this.dir, env: this.env, stdio, detached: true };
    const child = spawn('sh', ['-ec', commands], options);
    const shell = { log: '', stdout: '', isRunning: true, closed: once(child, 'close') };
    child.on('close', () => (shell.isRunning = false));
    child.stdout.on('data', (text) => (shell.stdout += text));
    for (const stream of [child.stdout, child.stderr])
      stream.on('data', (text) => (shell.log += text));
    shell.kill = async () => {
      if (shell.isRunning) process.kill(-child.pid, 'SIGKILL');
      await shell.closed;
    };
    // The stage ends its members, and prints their logs after a failure.
    this.stage.members.push(Object.assign(shell, { name: commands.trim().split('\n').at(-1) }));
    return shell;
  }
}
