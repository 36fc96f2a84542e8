// Real clients make ordinary calls to each kind of gRPC server: `cargo xtask test --long clients`.
// The real etcd runs first, and shows that the calls and their expected answers are right.

import assert from 'node:assert/strict';
import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { join } from 'node:path';
import { test } from 'node:test';
import { promisify } from 'node:util';

import { need } from '../../lib/env.mjs';
import { NodeMember } from '../../lib/node.mjs';
import { freePorts } from '../../lib/ports.mjs';
import { watchProcess, withText } from '../../lib/timeouts.mjs';
import { PATIENCE_MS, until } from '../../lib/until.mjs';
import { project, start as startCluster } from '../../package/installed.mjs';
import { installClients } from './install.mjs';

const ANSWERS = 'get one\ncreated true\ntxn true\nevent two\nrenewed 600\nleased 1\nrevoked 0\n';

const run = promisify(execFile);

// The project has the package only unpacked. npm would remove that when it installs the clients.
await project.install(['--offline', need('KVORUM_PACKAGE')]);
const clients = await installClients(project);

// The certificate of all servers is self-signed, so that it is also the clients' authority.
const [cert, key] = ['tls.crt', 'tls.key'].map((name) => join(project.dir, name));
await run('openssl', [
  'req',
  '-x509',
  '-newkey',
  'ec',
  '-pkeyopt',
  'ec_paramgen_curve:P-256',
  '-nodes',
  '-days',
  '2',
  '-subj',
  '/O=test',
  '-addext',
  'subjectAltName=DNS:localhost,IP:127.0.0.1',
  '-keyout',
  key,
  '-out',
  cert,
]);
const TLS = ['--cert-file', cert, '--key-file', key];

const freeUrls = async (count) =>
  (await freePorts(count)).map((port) => `http://127.0.0.1:${port}`);
const secured = (url) => url.replace('http://127.0.0.1', 'https://localhost');

/** Runs a program until the end of a test, and waits until it takes a put at `url`. */
async function start(t, [program, ...args], url) {
  const child = spawn(program, args, { cwd: project.dir, stdio: ['ignore', 'ignore', 'pipe'] });
  watchProcess(program, child);
  const ended = once(child, 'close');
  t.after(() => child.kill('SIGKILL') && ended);
  let log = '';
  child.stderr.on('data', (text) => {
    log += text;
  });
  const tls = url.startsWith('https:') ? ['--cacert', cert] : [];
  const put = () => run(need('ETCDCTL'), ['--endpoints', url, ...tls, 'put', 'ready', 'yes']);
  await until(`${program} to serve`, put).catch((error) => {
    throw withText(error, log);
  });
}

/** The URLs of each way to reach a program that listens at all of them, and its flags for that. */
async function allWays(name) {
  const [first, second, third] = await freeUrls(3);
  const socket = `unix://${join(project.dir, `${name}.sock`)}`;
  const urls = [first, second, socket, third.replace('http:', 'https:')];
  const ways = {
    address: [first],
    list: [first, second],
    'Unix socket': [socket],
    TLS: [secured(third)],
  };
  return { ways, flags: ['--data-dir', name, '--listen-client-urls', urls.join(), ...TLS] };
}

async function startServer(t, name, command) {
  const { ways, flags } = await allWays(name);
  const [peer] = await freeUrls(1);
  await start(
    t,
    [
      ...command,
      ...flags,
      '--advertise-client-urls',
      ways.address[0],
      '--listen-peer-urls',
      peer,
      '--initial-advertise-peer-urls',
      peer,
      '--initial-cluster',
      `default=${peer}`,
    ],
    ways.address[0],
  );
  return ways;
}

/** Makes a subtest for each client and each way. */
async function callBy(t, ways) {
  for (const {
    name,
    command: [program, ...args],
    env,
    target,
  } of clients) {
    for (const [way, urls] of Object.entries(ways)) {
      await t.test(`${name}, by ${way}`, async () => {
        const own = [`${name}/${way}/`, target(urls), ...(way === 'TLS' ? [cert] : [])];
        const options = { env: { ...process.env, ...env }, timeout: 2 * PATIENCE_MS };
        assert.equal((await run(program, [...args, ...own], options)).stdout, ANSWERS);
      });
    }
  }
}

test('etcd', async (t) => {
  await callBy(t, await startServer(t, 'etcd', [need('ETCD')]));
});

test('a server', async (t) => {
  await callBy(t, await startServer(t, 'server', [need('KVORUM_BIN'), 'server']));
});

test('a hub', async (t) => {
  const { ways, flags } = await allWays('hub');
  const [url] = ways.address;
  const member = new NodeMember(project.dir, '1', [{ url }], { members: ['1'] }).start();
  t.after(() => member.kill());
  await start(t, [need('KVORUM_BIN'), 'hub', '--site', 'none', ...flags], url);
  await callBy(t, ways);
});

// A proxy listens at one TCP address, as etcd's does.
test('grpc-proxy', async (t) => {
  const { address } = await startServer(t, 'proxied', [need('KVORUM_BIN'), 'server']);
  const proxy = [need('KVORUM_BIN'), 'grpc-proxy', 'start', '--endpoints', address[0]];
  const at = (url) => [...proxy, '--listen-addr', new URL(url).host];
  const [first, second, third] = await freeUrls(3);
  for (const url of [first, second]) await start(t, at(url), url);
  await start(t, [...at(third), ...TLS], secured(third));
  await callBy(t, { address: [first], list: [first, second], TLS: [secured(third)] });
});

// The package serves neither TLS nor Unix sockets.
test('npx kvorum', async (t) => {
  const [url] = await freeUrls(1);
  const program = join(project.dir, 'node_modules/.bin/kvorum');
  await start(t, [program, '--in-memory', '--listen-client-urls', url], url);
  await callBy(t, { address: [url], list: [url, url] });
});

test('kvorum/testing', async (t) => {
  const { endpoints } = await startCluster(t);
  await callBy(t, { address: [endpoints[0]], list: endpoints });
});
