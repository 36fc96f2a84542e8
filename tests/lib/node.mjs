// The host of a member in Node, as a process: run by Node, or by Deno.

import { once } from 'node:events';
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

import { need } from './env.mjs';
import { watchProcess } from './timeouts.mjs';
import { until } from './until.mjs';

const SCRIPT = fileURLToPath(new URL('../../worker/node/member.mjs', import.meta.url));

// Node 20 has WebSocket, and hides it.
const NODE = ['--experimental-websocket', '--no-warnings'];
// It has to ask whether a process that had its directory still runs: that is --allow-run.
const ALLOWED = ['read', 'write', 'net', 'env', 'sys', 'run'].map((what) => `--allow-${what}`);
const DENO = ['run', '--quiet', '--no-prompt', ...ALLOWED];

export class NodeMember {
  /** A member at relays: hubs or servers. It is not started; its data is in `dir`. */
  constructor(dir, name, relays, options = {}) {
    const { site = need('KVORUM_SITE'), members, deno = false, join: link } = options;
    /** The invitation that it follows, if it does. */
    this.link = link;
    this.name = name;
    this.dir = join(dir, `node-${name}`);
    this.relays = relays;
    this.site = site;
    this.members = members ?? ['1', '2', '3'];
    this.deno = deno;
    this.child = null;
    this.log = '';
    /** What it has said in this run. */
    this.said = [];
  }

  /** Starts it; it says later what comes of that. */
  start() {
    const relays = this.relays.map(({ url }) => `${url.replace('http', 'ws')}/relay`);
    const where = this.link ? ['--join', this.link]
      : ['--relay', relays.join(','), '--members', this.members.join(',')];
    const flags = ['--dir', this.dir, '--member', this.name, '--site', this.site, ...where];
    const program = this.deno ? need('DENO') : process.execPath;
    const child = spawn(program, [...(this.deno ? DENO : NODE), SCRIPT, ...flags]);
    watchProcess(`member ${this.name}`, child);
    this.child = child;
    this.said = [];
    this.log = '';
    let rest = '';
    child.stdout.on('data', (data) => {
      const lines = (rest + data).split('\n');
      rest = lines.pop();
      this.said.push(...lines.map((line) => JSON.parse(line)));
    });
    child.stderr.on('data', (data) => (this.log += data));
    return this;
  }

  /** The last of what it has said of this type. */
  last(type) {
    return this.said.findLast((message) => message.type === type);
  }

  /** Waits until it has a leader, or is one, and answers its report. */
  async serves() {
    return until(`member ${this.name} to know of a leader`, () => {
      if (this.child?.exitCode !== null) throw new Error(`it has ended: ${this.log}`);
      const report = this.last('report')?.report;
      return report?.leader && report;
    });
  }

  /** Has it leave in order, and answers its exit code. */
  async stop() {
    const child = this.child;
    this.child = null;
    const ended = once(child, 'close');
    child.kill('SIGTERM');
    const [code] = await ended;
    return code;
  }

  /** Ends it as `kill -9` does. */
  async kill() {
    const child = this.child;
    this.child = null;
    if (!child || child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, 'close');
    child.kill('SIGKILL');
    await ended;
  }
}
