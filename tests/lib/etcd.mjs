// Runs the real etcd until the end of a test.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';

import { need } from './env.mjs';
import { freePorts } from './ports.mjs';
import { watchProcess } from './timeouts.mjs';
import { until } from './until.mjs';

/** Starts etcd with these extra flags. `protocol` is the scheme of its client URL. */
export async function startEtcd(stage, { flags = [], protocol = 'http' } = {}) {
  const [client, peer] = await freePorts(2);
  const etcd = new Etcd(join(stage.dir, `etcd-${client}`), client, peer, protocol, flags);
  stage.ends(etcd);
  await etcd.start();
  return etcd;
}

class Etcd {
  #args;
  #child = null;

  constructor(dir, client, peer, protocol, flags) {
    this.dir = dir;
    this.url = `${protocol}://127.0.0.1:${client}`;
    const peers = `http://127.0.0.1:${peer}`;
    this.#args = [
      '--data-dir',
      dir,
      '--log-level',
      'error',
      '--initial-cluster',
      `default=${peers}`,
      '--listen-client-urls',
      this.url,
      '--advertise-client-urls',
      this.url,
      '--listen-peer-urls',
      peers,
      '--initial-advertise-peer-urls',
      peers,
      ...flags,
    ];
  }

  async start() {
    const child = spawn(need('ETCD'), this.#args, { stdio: 'ignore' });
    watchProcess('etcd', child);
    this.#child = child;
    const { port } = new URL(this.url);
    await until('etcd to listen', async () => {
      if (child.exitCode !== null) throw new Error(`etcd has ended with ${child.exitCode}`);
      // Probe in plaintext. With TLS the probe fails, but any error except a refused connection
      // shows that etcd listens.
      const answer = await fetch(`http://127.0.0.1:${port}/health`).catch(({ cause }) => cause);
      return answer.ok || (this.url.startsWith('https') && answer.code !== 'ECONNREFUSED');
    });
  }

  /** Kills the process, as a power failure would. */
  async end() {
    const child = this.#child;
    this.#child = null;
    if (!child || child.exitCode !== null) return;
    child.kill('SIGKILL');
    await once(child, 'exit');
  }
}

/** Script that enables auth through the client `etcd`, with users root and ann (for `team/`). */
export const USERS = `
  const ask = (path, request) => etcd.call('auth/' + path, request);
  const base64 = (text) => Buffer.from(text).toString('base64');
  await ask('user/add', { name: 'root', password: 'secret' });
  await ask('user/grant', { user: 'root', role: 'root' });
  await ask('role/add', { name: 'team' });
  await ask('role/grant', {
    name: 'team',
    perm: { permType: 'READWRITE', key: base64('team/'), range_end: base64('team0') },
  });
  await ask('user/add', { name: 'ann', password: 'p@ss' });
  await ask('user/grant', { user: 'ann', role: 'team' });
  await ask('enable');
`;
