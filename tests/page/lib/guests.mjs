// Several guests in one process of Node, which compiles the member only once. A process for each
// would take more than a small machine has.

import { spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { fileURLToPath, pathToFileURL } from 'node:url';

import { runMember } from '../../../worker/package/node/program.mjs';
import { need } from '../../lib/env.mjs';
import { until } from '../../lib/until.mjs';

const SCRIPT = fileURLToPath(import.meta.url);

/** Starts a process whose guests follow the link, each after the handshakes of the one before. */
export async function startGuests(stage, link, names) {
  const args = ['--experimental-websocket', '--no-warnings', SCRIPT, stage.dir, link];
  const child = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'inherit'] });
  stage.ends({ end: () => child.kill('SIGKILL') });
  const connected = new Set();
  createInterface(child.stdout).on('line', (line) => {
    const { report } = JSON.parse(line);
    if (report?.leader && report.peers.every((peer) => ['Up', 'Announced'].includes(peer.link)))
      connected.add(report.name);
  });
  for (const name of names) {
    child.stdin.write(`${name}\n`);
    await until(`${name} to reach all members`, () => connected.has(name));
  }
  return child;
}

if (process.argv[1] === SCRIPT) {
  const [dir, link] = process.argv.slice(2);
  const ofSite = (name) => pathToFileURL(join(need('KVORUM_SITE'), name));
  const wasm = await import(ofSite('kvorum_worker.js'));
  const { Host, invited } = await import(ofSite('host.js'));
  await wasm.default({ module_or_path: readFileSync(ofSite('kvorum_worker_bg.wasm')) });
  for await (const name of createInterface(process.stdin)) {
    const args = { dir: join(dir, name), join: link, member: name };
    await runMember({ wasm, Host, invited }, { members: '1,2,3', cluster: 'default', ...args });
  }
}
