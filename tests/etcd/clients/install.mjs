// Builds and installs the clients. Each is a command that takes `PREFIX TARGET [CA_FILE]`.

import { execFile } from 'node:child_process';
import { copyFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';

import { need } from '../../lib/env.mjs';

const NPM_PACKAGES = ['@grpc/grpc-js@1.14.7', '@grpc/proto-loader@0.8.1'];
/** The module file of each version of etcd's Go client. */
const GO_MODULES = { '3.5.0': 'go/3.5.0.mod', '3.5.1': 'go/3.5.1.mod', 3.7: '../../go.mod' };
const INSTALL_MS = 15 * 60_000;

const here = (path) => fileURLToPath(new URL(path, import.meta.url));
const PROTO = here('../../../crates/etcd/grpc/proto');

function run(program, args, cwd, variables = {}) {
  const env = { ...process.env, ...variables };
  return promisify(execFile)(program, args, { cwd, env, timeout: INSTALL_MS });
}

/** Installs all clients in an npm project. A client's `target` writes URLs in its own syntax. */
export async function installClients(project) {
  const clients = [];
  for (const version of Object.keys(GO_MODULES)) clients.push(await go(project.dir, version));
  return [...clients, await python(project.dir), await node(project)];
}

async function go(dir, version) {
  const program = join(dir, `go-${version}`);
  const args = ['build', '-trimpath', '-modfile', here(GO_MODULES[version]), '-o', program, './go'];
  const env = { GOTOOLCHAIN: 'local', CGO_ENABLED: '0', GOFLAGS: '-mod=readonly' };
  await run(need('GO'), args, here('.'), env);
  return { name: `etcd's Go client ${version}`, command: [program], target: (urls) => urls.join() };
}

async function python(dir) {
  await run('python3', ['-m', 'venv', 'venv'], dir);
  const program = join(dir, 'venv/bin/python');
  await run(program, ['-m', 'pip', 'install', '--requirement', here('requirements.txt')], dir);
  const command = [program, '-B', here('calls.py')];
  return { name: 'gRPC for Python', command, env: { PYTHONPATH: PROTO }, target: grpcTarget };
}

async function node(project) {
  await project.install(['--ignore-scripts', ...NPM_PACKAGES]);
  const script = join(project.dir, 'calls.mjs');
  await copyFile(here('calls.mjs'), script);
  const command = [process.execPath, script];
  return { name: 'gRPC for Node', command, env: { PROTO_PATH: PROTO }, target: grpcTarget };
}

/** The name of these URLs in gRPC's own syntax. */
function grpcTarget(urls) {
  if (urls[0].startsWith('unix:')) return urls[0];
  const hosts = urls.map((url) => new URL(url).host);
  return hosts.length > 1 ? `ipv4:${hosts.join()}` : hosts[0];
}
