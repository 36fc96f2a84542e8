// A released API server and controller manager of Kubernetes, with their kubectl.

import { execFile, spawn } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';

import { need } from './env.mjs';
import { freePorts } from './ports.mjs';
import { throwExecError, watchProcess } from './timeouts.mjs';
import { until } from './until.mjs';

const TOKEN = 'secret';

/** Runs a program to its end, and returns its output. */
export async function output(program, args, input = '') {
  const running = promisify(execFile)(program, args, { maxBuffer: 2 ** 28, timeout: 180_000 });
  running.child.stdin.on('error', () => {}).end(input);
  return (await running.catch(throwExecError)).stdout;
}

/** Starts a control plane on this etcd. It ends with the test. */
export async function startKubernetes(stage, etcd, serverFlags = []) {
  const program = (name) => join(need('KUBERNETES_BIN'), name);
  const path = (name) => join(stage.dir, name);
  const start = (name, args) => {
    const child = spawn(program(name), args, { stdio: 'ignore' });
    watchProcess(name, child);
    const ended = once(child, 'exit');
    stage.ends({ end: () => child.kill('SIGKILL') && ended });
    return child;
  };
  const [port] = await freePorts(1);
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  const cluster = { server: `https://127.0.0.1:${port}`, 'insecure-skip-tls-verify': true };
  const config = {
    clusters: [{ name: 'c', cluster }],
    users: [{ name: 'u', user: { token: TOKEN } }],
    contexts: [{ name: 'c', context: { cluster: 'c', user: 'u' } }],
    'current-context': 'c',
  };
  await writeFile(path('accounts.key'), privateKey.export({ type: 'pkcs8', format: 'pem' }));
  await writeFile(path('tokens'), `${TOKEN},admin,1,system:masters\n`);
  await writeFile(path('config'), JSON.stringify(config));
  start('kube-apiserver', [
    `--etcd-servers=${etcd}`,
    '--bind-address=127.0.0.1',
    `--secure-port=${port}`,
    `--cert-dir=${path('certificates')}`,
    `--token-auth-file=${path('tokens')}`,
    '--service-cluster-ip-range=10.0.0.0/24',
    '--service-account-issuer=https://localhost',
    `--service-account-key-file=${path('accounts.key')}`,
    `--service-account-signing-key-file=${path('accounts.key')}`,
    ...serverFlags,
  ]);
  const flags = [`--kubeconfig=${path('config')}`, `--cache-dir=${path('cache')}`];
  const kubectl = (line, input) =>
    output(program('kubectl'), [...flags, ...line.split(' ')], input);
  await until('the API server', () => kubectl('get --raw /readyz').catch(() => false), 120_000);
  const controllers = start('kube-controller-manager', [
    flags[0],
    '--secure-port=0',
    '--leader-elect=false',
    `--service-account-private-key-file=${path('accounts.key')}`,
  ]);
  return { kubectl, controllers };
}
