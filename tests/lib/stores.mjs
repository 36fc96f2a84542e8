// A Worker with stores under workerd, from the packed tarball in an empty directory.

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, mkdir, readFile, readdir, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';

import { CLOCK, PLAYS_CLOCK } from './cloudflare.mjs';
import { need } from './env.mjs';
import { Project } from './package.mjs';
import { freePorts } from './ports.mjs';
import { reportCrash, watchProcess } from './timeouts.mjs';
import { until } from './until.mjs';

// Node 20 has no WebSocket without a flag.
export const { ws: WebSocket } = createRequire(import.meta.url)('playwright-core/lib/utilsBundle');

export const SECRET = 'a secret of at least 32 characters';
/** The first compatibility date with RPC, and the last one that the installed workerd knows. */
export const [OLDEST_DATE, NEWEST_DATE] = ['2024-04-03', '2026-11-17'];
const DATE = process.env.KVORUM_COMPATIBILITY_DATE || '2026-05-01';
const PACKAGE = 'node_modules/kvorum';

export class Stores {
  log = '';
  #process;
  #options;

  /**
   * `main` is the source of the Worker, by default store-worker.js; `classes` has the class of each
   * binding; `files` are further modules by name. `ASSETS` serves the directory `public`.
   * `uniqueKey` determines the ids of objects; by default it is the name of their class.
   * `date` and `flags` are the Worker's compatibility date and flags. With `clock: false` it has
   * workerd's own clock, and `program` is another workerd.
   */
  static async start(stage, options = {}) {
    const stores = stage.ends(new Stores());
    stores.project = await Project.unpack(stage.dir);
    const { dir } = stores.project;
    const [port] = await freePorts(1);
    stores.url = `http://127.0.0.1:${port}`;
    await mkdir(join(dir, 'objects'));
    await cp(join(dir, PACKAGE, 'page'), join(dir, 'public/kvorum'), { recursive: true });
    await cp(new URL('../../worker/cloudflare/site.js', import.meta.url), join(dir, 'site.js'));
    stores.kvorum = await import(pathToFileURL(join(dir, PACKAGE, 'joined/node/index.js')));
    stores.stage = stage;
    stores.#options = options;
    await stores.deploy();
    return stores;
  }

  /** Kills workerd, and runs it on the same objects and port, with these changes to the options of `start`. */
  async deploy(changes = {}) {
    const options = { ...this.#options, ...changes };
    const { main, vars = {}, classes = { STORES: 'Store' } } = options;
    const files = { ...this.#options.files, ...changes.files };
    const { dir } = this.project;
    const { port } = new URL(this.url);
    await this.kill();
    const { exports } = JSON.parse(await readFile(join(dir, PACKAGE, 'package.json'), 'utf8'));
    // workerd has no bundler, so a module stands for each name that the package exports.
    const sources = {
      'main.js':
        main ?? (await readFile(new URL('../stores/store-worker.js', import.meta.url), 'utf8')),
      'kvorum/cloudflare': `export * from '${join('..', PACKAGE, exports['./cloudflare'].default)}';`,
      'meter.js': await readFile(new URL('../stores/meter.js', import.meta.url), 'utf8'),
      ...files,
    };
    // The package keeps the timers that it finds when it is loaded.
    if (Object.values(sources).some((source) => source.includes("from 'meter.js'")))
      sources['main.js'] = `import 'meter.js'; ${sources['main.js']}`;
    if (options.clock ?? PLAYS_CLOCK) {
      sources['cloudflare-clock.js'] = await readFile(CLOCK, 'utf8');
      sources['main.js'] = `import 'cloudflare-clock.js'; ${sources['main.js']}`;
    }
    const modules = [];
    for (const [name, source] of Object.entries(sources)) {
      await this.project.write(`module-${modules.length}`, source);
      modules.push(`(name = "${name}", esModule = embed "module-${modules.length}")`);
    }
    for (const name of await readdir(join(dir, PACKAGE), { recursive: true })) {
      const kind = { js: 'esModule', wasm: 'wasm' }[name.split('.').pop()];
      if (kind && !name.startsWith('page/'))
        modules.push(`(name = "${PACKAGE}/${name}", ${kind} = embed "${PACKAGE}/${name}")`);
    }
    await writeFile(
      join(dir, 'config.capnp'),
      config(port, modules, classes, { SECRET, ...vars }, options),
    );
    await this.run();
  }

  /** Lowers the cap on new keys with a `ttl`, which takes minutes to reach. It holds from the next `deploy`. */
  async lowerLeaseCap(leases) {
    const path = join(this.project.dir, PACKAGE, 'cloudflare/store/lease-cap.js');
    const source = await readFile(path, 'utf8');
    await writeFile(path, source.replace(/(?<=NEW_KEY_LEASES = )[\d_]+/, leases));
  }

  /** Those of `start`. */
  get options() {
    return this.#options;
  }

  get pid() {
    return this.#process.pid;
  }

  async run() {
    const { program = need('WORKERD') } = this.#options;
    this.#process = spawn(program, ['serve', 'config.capnp', '--verbose'], {
      cwd: this.project.dir,
    });
    watchProcess('workerd', this.#process);
    for (const output of [this.#process.stdout, this.#process.stderr])
      output.on('data', (text) => {
        this.log += text;
      });
    await until('workerd to listen', async () => {
      if (this.#process.exitCode !== null) throw new Error(this.log);
      return (await fetch(`${this.url}/up`)).text().then(() => true);
    });
  }

  /** Kills the process: nothing is saved on the way. */
  async kill() {
    if (!this.#process || this.#process.exitCode !== null || this.#process.signalCode) return;
    this.#process.kill('SIGKILL');
    await once(this.#process, 'exit');
  }

  async end() {
    await this.kill();
    if (process.env.KVORUM_VERBOSE) console.log(this.log);
    // An error would keep the scene from ending its other processes.
    for (const [line] of this.log.matchAll(/OVER A LIMIT.*/g)) {
      reportCrash(line);
      process.exitCode = 1;
    }
  }

  /** Runs an action of store-worker.js for a store. Returns its result, or throws its error. */
  async act(action, store, ...args) {
    const response = await fetch(`${this.url}/act/${action}`, {
      method: 'POST',
      body: JSON.stringify([store, ...args]),
    });
    const { result, error } = await response.json();
    if (error) throw Object.assign(new Error(error.message), error);
    return result;
  }

  /** The Worker's client of a store, as far as its methods take and return JSON. */
  client(store) {
    return new Proxy(
      {},
      {
        get:
          (_, method) =>
          (...args) =>
            this.act('call', store, method, ...args),
      },
    );
  }

  token(store, access = 'admin', more = {}) {
    return this.act('token', store, { access, ttl: 600, ...more });
  }

  /** A client in this process that uses the JSON API. */
  async connect(...scope) {
    const etcd = this.kvorum.connect(`${this.url}/kv`, { token: await this.token(...scope) });
    this.stage.others.unshift({ end: () => etcd.close() });
    return etcd;
  }

  post(token, path, body, init) {
    const text = typeof body === 'string' ? body : JSON.stringify(body);
    return fetch(`${this.url}/kv/v3/${path}`, {
      method: 'POST',
      body: text,
      headers: { Authorization: `Bearer ${token}` },
      ...init,
    });
  }

  /** Opens a WebSocket as a page does, and sends the requests. `heard` collects its messages. */
  async socket(token, path, ...requests) {
    const socket = new WebSocket(`${this.url.replace('http', 'ws')}/kv/v3/${path}`, [
      'Bearer',
      token,
    ]);
    socket.heard = [];
    socket.on('message', (data) => socket.heard.push(JSON.parse(data)));
    socket.on('error', () => {});
    this.stage.ends({ end: () => socket.terminate() });
    await once(socket, 'open');
    for (const request of requests) socket.send(JSON.stringify(request));
    return socket;
  }
}

function config(port, modules, classes, vars, { uniqueKey, date = DATE, flags = [] }) {
  const bindings = [
    '(name = "ASSETS", service = "site")',
    ...Object.entries(classes).map(
      ([name, kind]) => `(name = "${name}", durableObjectNamespace = "${kind}")`,
    ),
    ...Object.entries(vars).map(
      ([name, value]) => `(name = "${name}", json = ${JSON.stringify(JSON.stringify(value))})`,
    ),
  ];
  const namespaces = Object.values(classes).map(
    (kind) => `(className = "${kind}", uniqueKey = "${uniqueKey ?? kind}", enableSql = true)`,
  );
  return `using Workerd = import "/workerd/workerd.capnp";
    const config :Workerd.Config = (
      v8Flags = ["--expose-gc"],
      services = [
        (name = "main", worker = (
          modules = [${modules.join(',\n')}],
          compatibilityDate = "${date}",
          compatibilityFlags = ${JSON.stringify(flags)},
          bindings = [${bindings}],
          durableObjectNamespaces = [${namespaces}],
          durableObjectStorage = (localDisk = "objects"),
        )),
        (name = "site", worker = (
          modules = [(name = "site.js", esModule = embed "site.js")],
          compatibilityDate = "2026-02-01",
          bindings = [(name = "FILES", service = "files")],
        )),
        (name = "internet", network = (allow = ["local"])),
        (name = "objects", disk = (path = "objects", writable = true)),
        (name = "files", disk = (path = "public")),
      ],
      sockets = [(name = "http", address = "127.0.0.1:${port}", http = (), service = "main")],
    );`;
}
