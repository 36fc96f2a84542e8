// A certificate for this machine, as `kvorum server --auto-tls` makes it.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';

import { need } from './env.mjs';
import { watchProcess } from './timeouts.mjs';
import { until } from './until.mjs';

/** Runs a server on a free port until it has one. Returns its texts and the names of its files. */
export async function certify(stage, port) {
  const [dir, at] = [join(stage.dir, 'certifies'), `https://127.0.0.1:${port}`];
  const flags = ['--auto-tls', '--data-dir', dir, '--listen-peer-urls', 'http://127.0.0.1:0'];
  const urls = ['--listen-client-urls', at, '--advertise-client-urls', at];
  const server = spawn(need('KVORUM_BIN'), ['server', ...flags, ...urls], { stdio: 'ignore' });
  watchProcess('the server', server);
  const ended = once(server, 'exit');
  const files = ['cert.pem', 'key.pem'].map((name) => join(dir, 'fixtures/client', name));
  try {
    const [cert, key] = await until('a certificate', async () => {
      const texts = await Promise.all(files.map((file) => readFile(file, 'utf8')));
      return texts.every((text) => text.includes('-----END')) && texts;
    });
    return { cert, key, certFile: files[0], keyFile: files[1] };
  } finally {
    server.kill('SIGKILL');
    await ended;
  }
}
