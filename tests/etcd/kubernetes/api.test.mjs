// The real Kubernetes API server, on a server of Kvorum and on a cluster in a browser tab: what
// people and controllers do with it. `cargo xtask test --long kubernetes` builds it and runs this.

import assert from 'node:assert/strict';
import { generateKeyPairSync } from 'node:crypto';
import { spawn } from 'node:child_process';
import { writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import { join } from 'node:path';

import { need } from '../../lib/env.mjs';
import { ctl } from '../../lib/etcdctl.mjs';
import { freePorts } from '../../lib/ports.mjs';
import { scene } from '../../lib/scene.mjs';
import { watchProcess, withText } from '../../lib/timeouts.mjs';
import { until } from '../../lib/until.mjs';
import { startEtcd } from '../../lib/etcd.mjs';

const MINUTE = 60_000;
const TOKEN = 'secret';
const DEFAULT = '/api/v1/namespaces/default';

class ApiServer {
  #args;
  #process;
  #log = '';

  /** Starts one whose data is in this etcd. It ends with the test. */
  static async start(stage, etcd) {
    const server = stage.ends(new ApiServer());
    const path = (name) => join(stage.dir, name);
    const encode = (type) => ({ type, format: 'pem' });
    const { publicKey, privateKey } = generateKeyPairSync('rsa', {
      modulusLength: 2048, publicKeyEncoding: encode('spki'), privateKeyEncoding: encode('pkcs8'),
    });
    await writeFile(path('accounts.pub'), publicKey);
    await writeFile(path('accounts.key'), privateKey);
    await writeFile(path('tokens'), `${TOKEN},admin,1,system:masters\n`);
    [server.port] = await freePorts(1);
    server.#args = [
      `--etcd-servers=${etcd}`, '--bind-address=127.0.0.1', `--secure-port=${server.port}`,
      `--cert-dir=${path('certificates')}`, `--token-auth-file=${path('tokens')}`,
      '--authorization-mode=AlwaysAllow', '--disable-admission-plugins=ServiceAccount',
      '--service-cluster-ip-range=10.0.0.0/24', '--service-account-issuer=https://localhost',
      `--service-account-key-file=${path('accounts.pub')}`,
      `--service-account-signing-key-file=${path('accounts.key')}`,
    ];
    await server.run();
    return server;
  }

  async run() {
    this.#process = spawn(need('KUBE_APISERVER'), this.#args);
    watchProcess('the API server', this.#process);
    this.#process.stderr.on('data', (data) => (this.#log = (this.#log + data).slice(-20_000)));
    const isReady = async () => (await this.ask('GET', '/readyz')).status === 200;
    await until('the API server to be ready', () => isReady().catch(() => false), 2 * MINUTE)
      .catch((error) => {
        throw withText(error, this.#log);
      });
  }

  /** Starts it again, with its data in another etcd. */
  async pointTo(etcd) {
    await this.end();
    this.#args[0] = `--etcd-servers=${etcd}`;
    await this.run();
  }

  async end() {
    if (!this.#process || this.#process.exitCode !== null) return;
    const over = new Promise((resolve) => this.#process.once('exit', resolve));
    this.#process.kill('SIGKILL');
    await over;
  }

  /** One request: what comes of it, with its status. */
  ask(method, path, body, type = 'application/json') {
    return new Promise((resolve, reject) => {
      this.#request(method, path, type, async (response) => {
        let text = '';
        for await (const part of response) text += part;
        const isJson = response.headers['content-type']?.includes('json');
        resolve({ status: response.statusCode, body: isJson ? JSON.parse(text) : text });
      }).on('error', reject).end(body && JSON.stringify(body));
    });
  }

  /** The same, of which nothing but success will do. */
  async get(method, path, body, type) {
    const answer = await this.ask(method, path, body, type);
    assert.ok(answer.status < 300, `${method} ${path}: ${JSON.stringify(answer.body)}`);
    return answer.body;
  }

  /** The events of a watch, as they come. */
  watch(path, events) {
    const asked = this.#request('GET', `${path}?watch=1`, 'application/json', (response) => {
      let rest = '';
      response.on('data', (data) => {
        const lines = (rest + data).split('\n');
        rest = lines.pop();
        events.push(...lines.map((line) => JSON.parse(line)));
      });
    });
    asked.on('error', () => {});
    asked.end();
    return asked;
  }

  #request(method, path, type, then) {
    const headers = { Authorization: `Bearer ${TOKEN}`, 'Content-Type': type };
    // Its certificate is one that it made itself.
    const options = { host: '127.0.0.1', port: this.port, method, path, headers };
    return request({ ...options, rejectUnauthorized: false }, then);
  }
}

const configMap = (name, data) => ({ metadata: { name, labels: { app: 'test' } }, data });

/** Works with the API server whose data is in this etcd, then with the next one that is started. */
async function works(stage, etcd) {
  const api = await ApiServer.start(stage, etcd);
  const maps = `${DEFAULT}/configmaps`;
  const events = [];
  const watch = api.watch(maps, events);
  const made = await api.get('POST', maps, configMap('a', { colour: 'red' }));
  const changed = { ...made, data: { colour: 'blue' } };
  const after = await api.get('PUT', `${maps}/a`, changed);
  assert.ok(Number(after.metadata.resourceVersion) > Number(made.metadata.resourceVersion));
  const late = await api.ask('PUT', `${maps}/a`, changed);
  assert.equal(late.status, 409, 'who has not seen the last version does not overwrite it');
  const patch = { data: { shape: 'round' } };
  const merged = await api.get('PATCH', `${maps}/a`, patch, 'application/merge-patch+json');
  assert.deepEqual(merged.data, { colour: 'blue', shape: 'round' });

  for (const name of ['b', 'c', 'd']) await api.get('POST', maps, configMap(name, {}));
  const first = await api.get('GET', `${maps}?limit=2&labelSelector=app%3Dtest`);
  assert.equal(first.items.length, 2);
  const more = encodeURIComponent(first.metadata.continue);
  await api.get('DELETE', `${maps}/d`);
  const second = await api.get('GET', `${maps}?limit=2&labelSelector=app%3Dtest&continue=${more}`);
  assert.deepEqual(second.items.map(({ metadata }) => metadata.name), ['c', 'd'], 'as it was');
  const seen = () => events.filter(({ object }) => /^[abcd]$/.test(object.metadata.name))
    .map(({ type, object }) => `${type} ${object.metadata.name}`).join();
  const all = 'ADDED a,MODIFIED a,MODIFIED a,ADDED b,ADDED c,ADDED d,DELETED d';
  await until('the watch to see it all', () => seen() === all);
  watch.destroy();

  // Events end by themselves: they have a lease.
  await api.get('POST', `${DEFAULT}/events`, {
    metadata: { name: 'e' }, involvedObject: { namespace: 'default', name: 'a' }, reason: 'Test',
  });
  const labels = { app: 'web' };
  const template = {
    metadata: { labels }, spec: { containers: [{ name: 'web', image: 'web' }] },
  };
  const deployments = '/apis/apps/v1/namespaces/default/deployments';
  await api.get('POST', deployments, {
    metadata: { name: 'web' }, spec: { selector: { matchLabels: labels }, template },
  });
  const scale = { spec: { replicas: 5 } };
  await api.get('PATCH', `${deployments}/web/scale`, scale, 'application/merge-patch+json');

  // A type of one's own is served soon.
  const names = { plural: 'cats', singular: 'cat', kind: 'Cat' };
  const schema = { openAPIV3Schema: { type: 'object', 'x-kubernetes-preserve-unknown-fields': true } };
  await api.get('POST', '/apis/apiextensions.k8s.io/v1/customresourcedefinitions', {
    metadata: { name: 'cats.example.com' },
    spec: {
      group: 'example.com', scope: 'Namespaced', names,
      versions: [{ name: 'v1', served: true, storage: true, schema }],
    },
  });
  const cats = '/apis/example.com/v1/namespaces/default/cats';
  await until('cats to be served', async () => (await api.ask('GET', cats)).status === 200);
  const cat = { apiVersion: 'example.com/v1', kind: 'Cat', metadata: { name: 'tom' }, lives: 9 };
  await api.get('POST', cats, cat);

  // The next one finds it all.
  await api.end();
  await api.run();
  assert.equal((await api.get('GET', `${deployments}/web`)).spec.replicas, 5);
  assert.equal((await api.get('GET', `${DEFAULT}/events/e`)).reason, 'Test');
  await until('cats to be served again', async () => (await api.ask('GET', cats)).status === 200);
  assert.equal((await api.get('GET', `${cats}/tom`)).lives, 9);
  await api.get('DELETE', maps);
  assert.equal((await api.get('GET', `${maps}?labelSelector=app%3Dtest`)).items.length, 0);
}

scene('on a server', async (stage) => {
  const [server] = await stage.servers(['a']);
  await works(stage, server.url);
}, { timeout: 5 * MINUTE });

scene('on three members in a browser tab', async (stage) => {
  const hub = await stage.hub();
  const browser = await stage.browser(hub);
  await (await browser.open('/')).leader();
  await works(stage, hub.url);
}, { timeout: 5 * MINUTE });

scene('it moves from etcd while pods are created, and no watch starts over', async (stage) => {
  const etcd = await startEtcd(stage);
  const api = await ApiServer.start(stage, etcd.url);
  const [pods, events, times] = [`${DEFAULT}/pods`, [], []];
  async function create(isEnough) {
    while (!isEnough()) {
      const [metadata, begun] = [{ name: `pod-${times.length}` }, performance.now()];
      await api.get('POST', pods, { metadata, spec: { containers: [{ name: 'web', image: 'web' }] } });
      times.push(performance.now() - begun);
    }
  }
  await create(() => times.length === 5);
  const [server] = await stage.servers(['a'], { start: [] });
  await Object.assign(server, { flags: ['--follow', etcd.url] }).start();
  await api.pointTo(server.url);
  const watch = api.watch(pods, events);
  await create(() => times.length === 100);
  // A cache of the API server lists its keys again whenever its watch of etcd has failed.
  const lists = async () => (
    (await api.get('GET', '/metrics')).match(/^apiserver_watch_cache_initializations_total.*/gm));
  const before = await lists();
  assert.ok(before.length > 10);

  let last = Infinity;
  const move = ctl(server, 'follow', 'finish').then(() => etcd.end())
    .finally(() => { last = times.length + 300; });
  await Promise.all([move, create(() => times.length >= last)]);
  await until('the watch to see all pods', () => events.length >= times.length);
  watch.destroy();
  const seen = events.map(({ type, object }) => `${type} ${object.metadata.name}`);
  assert.deepEqual(seen.sort(), times.map((_, n) => `ADDED pod-${n}`).sort());
  assert.deepEqual(await lists(), before);
  console.log(`# ${times.length} pods; the slowest took ${Math.round(Math.max(...times.slice(100)))} ms`);
}, { timeout: 5 * MINUTE });
