// The project of worker/cloudflare under workerd, with a way to end objects that it has not.

import { spawn } from 'node:child_process';
import { cp, mkdir, mkdtemp, readFile, readdir, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { CLOCK, PLAYS_CLOCK } from './cloudflare.mjs';
import { need } from './env.mjs';
import { copyFlat } from './flat.mjs';
import { freePorts } from './ports.mjs';
import { watchProcess, withText } from './timeouts.mjs';
import { until } from './until.mjs';

export const MEMBERS = ['1', '2', '3'];

const MAIN = '(name = "index.js", esModule = embed "index.js"),';
// Objects end as the platform ends them, from within. What an insert alone takes is for figures.
const OBJECTS = `
${PLAYS_CLOCK ? "import './cloudflare-clock.js';" : ''}
import project, { Member as Inner } from './index.js';
import { play } from './random.js';
export class Member extends Inner {
  async fetch(request) {
    if (request.headers.has('Test-Abort')) this.ctx.abort('a test ends it');
    const seed = request.headers.get('Test-Files');
    if (seed) return Response.json(play(this.ctx.storage.sql, Number(seed), 100));
    if (request.headers.has('Test-Count')) return Response.json(globalThis.count);
    const alarm = request.headers.get('Test-Alarm');
    if (alarm === 'lose') await this.ctx.storage.deleteAlarm();
    if (alarm) return Response.json(await this.ctx.storage.getAlarm());
    if (request.headers.has('Test-Insert')) {
      const { sql } = this.ctx.storage;
      sql.exec('CREATE TABLE IF NOT EXISTS bare (id INTEGER PRIMARY KEY, data BLOB)');
      sql.exec('INSERT INTO bare (data) VALUES (?)', await request.arrayBuffer());
      return Response.json({});
    }
    return super.fetch(request);
  }
}
export default project;
`;

// A Worker of somebody else's, which calls the cluster's by a service binding.
const SOCKETS = `  ],
  sockets = [`;
const beside = (code) => `    (name = "beside", worker = (
      modules = [(name = "beside.js", esModule = ${JSON.stringify(code)})],
      compatibilityDate = "2026-05-01",
      bindings = [
        (name = "KVORUM", service = "kvorum"),
        (name = "TOKEN", fromEnvironment = "KVORUM_TOKEN"),
      ],
    )),
${SOCKETS}
    (name = "beside", http = (), service = "beside"),
    `;

export class Workerd {
  #env = {};
  #process;
  #ended;
  #log = '';

  // Starts it in a directory of its own; `env` is what local.capnp takes from there, and `edits`
  // change files: `{ FILE: [FROM, TO] }`. `code` is that of another Worker, at the address `beside`.
  static async start(env = {}, edits = {}, code = undefined) {
    const made = new Workerd();
    made.#env = env;
    made.dir = await mkdtemp(join(tmpdir(), 'kvorum-edge-'));
    await cp(need('KVORUM_EDGE'), made.dir, { recursive: true });
    const config = join(made.dir, 'local.capnp');
    const text = await readFile(config, 'utf8');
    if (!text.includes(MAIN)) throw new Error('local.capnp has another form than this knows');
    const ours = ['test.js', 'random.js', 'cloudflare-clock.js'].map((name) => MAIN.replaceAll('index.js', name));
    const whole = text.replace(MAIN, [...ours, MAIN].join('\n'));
    await writeFile(config, code ? whole.replace(SOCKETS, () => beside(code)) : whole);
    await writeFile(join(made.dir, 'test.js'), OBJECTS);
    await copyFlat(new URL('../stores/random.js', import.meta.url), made.dir);
    await copyFlat(CLOCK, made.dir);
    for (const [name, [from, to]] of Object.entries(edits)) {
      const file = join(made.dir, name);
      const before = await readFile(file, 'utf8');
      if (!before.includes(from)) throw new Error(`${name} has no ${from}`);
      await writeFile(file, before.replace(from, to));
    }
    await mkdir(made.objects);
    const [port, besidePort] = await freePorts(2);
    made.port = port;
    made.url = `http://127.0.0.1:${made.port}`;
    if (code) made.beside = `http://127.0.0.1:${besidePort}`;
    made.run();
    return made;
  }

  get objects() {
    return join(this.dir, 'objects');
  }

  run(env = {}) {
    Object.assign(this.#env, env);
    const args = ['serve', '--experimental', join(this.dir, 'local.capnp'),
      `--socket-addr=http=127.0.0.1:${this.port}`,
      `--directory-path=files=${need('KVORUM_SITE')}`,
      `--directory-path=objects=${this.objects}`,
      ...this.beside ? [`--socket-addr=beside=${new URL(this.beside).host}`] : []];
    this.#process = spawn(need('WORKERD'), args, { env: { ...process.env, ...this.#env } });
    watchProcess('workerd', this.#process);
    this.#ended = new Promise((resolve) => this.#process.on('exit', resolve));
    for (const stream of [this.#process.stdout, this.#process.stderr]) {
      stream.on('data', (text) => { this.#log += text; });
    }
  }

  // As a machine that fails: nothing is saved on the way.
  async kill() {
    this.#process.kill('SIGKILL');
    await this.#ended;
  }

  async end() {
    await this.kill();
    await rm(this.dir, { recursive: true, force: true });
  }

  post(path, body = {}, headers = {}) {
    return fetch(this.url + path, { method: 'POST', body: JSON.stringify(body), headers });
  }

  // What a member answers, or an error with what it refused.
  async ask(path, body, member) {
    const response = await this.post(path, body, member && { 'Kvorum-Member': member });
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${response.status} ${text}`);
    return JSON.parse(text);
  }

  async abort(member) {
    await this.post('/v3/kv/range', {}, { 'Kvorum-Member': member, 'Test-Abort': '1' });
  }

  // Waits until a member serves, and gives what it has of a key.
  async serves(member, key = 'a') {
    try {
      return await until(`member ${member} to serve`, () => (
        this.ask('/v3/kv/range', { key: btoa(key) }, member)));
    } catch (error) {
      throw withText(error, this.#log.slice(-2000));
    }
  }

  // The databases of the members.
  async databases() {
    const dir = join(this.objects, 'kvorum-member');
    const names = await readdir(dir);
    const ours = names.filter((name) => /^[0-9a-f]{64}\.sqlite$/.test(name));
    return ours.map((name) => join(dir, name));
  }
}
