// One member as a Durable Object: its data in the object's SQLite, a socket to each peer, and
// etcd's API as JSON for those who ask.
//
//   fetch ─► Services ─ask───► Host ─► Member (wasm) ─► SqlFiles
//         ◄─          ◄─answer─     ◄─

import { DurableObject } from 'cloudflare:workers';

import { startHost } from '../../host/lifecycle.js';
import { errorResponse } from '../../http/json.js';
import { Consoles } from '../object/consoles.js';
import { SqlFiles } from '../object/files.js';
import { Tables } from '../object/tables.js';
import { invited } from '../../host/host.js';
import { hostWithServices } from '../object/hosting.js';
import { DATABASE_BYTES, QUOTA_MAX_BYTES } from '../object/limits.js';
import { loadMember } from '../object/modules.js';
import { Links, PEER_PATH } from './links.js';
import { objectClock } from './object-clock.js';
import { openSidecar } from '../object/sidecar.js';
import { bytesOf, listOf, members, objects } from './variables.js';

// The platform ends an object that nobody has asked anything for 70 s, whatever it does.
const AWAKE_MS = 30_000;
// How long the first requests wait for the cluster to form. Later ones are told who is missing.
const FORM_MS = 10_000;

export class Member extends DurableObject {
  #host = null;
  // A start may restore an archive, which can take longer than `blockConcurrencyWhile` allows.
  #started = null;
  #links;
  #services;
  #consoles;
  #leader = '';
  // Settled once the cluster has formed, or need not be waited for.
  #formed = Promise.withResolvers();
  // Why the member does not run, when it will not by itself.
  #halted = '';

  constructor(ctx, env) {
    super(ctx, env);
    ctx.storage.sql.exec('CREATE TABLE IF NOT EXISTS self (name TEXT)');
    // Earlier versions stored NULL for a first request without a name.
    const [self] = ctx.storage.sql.exec('SELECT name FROM self WHERE name IS NOT NULL');
    if (!self) return;
    this.#started = this.#start(self.name);
    ctx.blockConcurrencyWhile(async () => {
      // The platform gives up an alarm that has failed six times.
      if (await ctx.storage.getAlarm() === null) await this.alarm();
    });
  }

  // An object learns its name when it is first asked. It keeps it for good, so it must be a member's.
  #begin(name) {
    const names = new Set([...members(this.env), ...objects(this.env)]);
    if (!names.has(name)) {
      throw new Error('this object is no member yet: get its stub by the name of one, or send that '
        + `in the header Kvorum-Member; the members are ${[...names].join(', ')}`);
    }
    this.ctx.storage.sql.exec('INSERT INTO self VALUES (?)', name);
    return Promise.all([this.#start(name), this.alarm()]);
  }

  async alarm() {
    await this.ctx.storage.setAlarm(Date.now() + AWAKE_MS);
  }

  async fetch(request) {
    try {
      this.#started ??= this.#begin(request.headers.get('Kvorum-Member') ?? this.ctx.id.name);
    } catch ({ message }) {
      return errorResponse({ code: 3, text: message });
    }
    await this.#started;
    const { pathname } = new URL(request.url);
    // Whoever asks a new cluster first wakes its members by that.
    if (pathname.startsWith('/v3')) await this.#formed.promise;
    if (this.#halted) {
      return errorResponse({ code: 14, text: this.#halted });
    }
    // The Worker lets nobody ask for this.
    if (pathname === PEER_PATH) return this.#links.accept(request);
    if (pathname === '/relay') {
      this.#consoles ??= Consoles.open(this.#host, new URL('/', request.url).href);
      return (await this.#consoles).accept(request);
    }
    const response = await this.#services.fetch(request);
    if (!response.webSocket) response.headers.set('Kvorum-Leader', this.#leader);
    return response;
  }

  async #start(name) {
    const { env, ctx } = this;
    setTimeout(this.#formed.resolve, FORM_MS);
    // Objects share a thread, but no instance of the module: what one does to its own is its own.
    const wasm = await loadMember();
    try {
      const tables = new Tables(ctx.storage).create();
      const files = new SqlFiles(tables, bytesOf(env, 'DATABASE_BYTES') ?? DATABASE_BYTES);
      const options = { ...optionsOf(env, name), files };
      const { host, services } = hostWithServices(wasm, options, (message) => this.#tell(message));
      [this.#host, this.#services] = [host, services];
      await startHost(host, wasm, files, await openSidecar(env));
    } catch (error) {
      this.#halt(error.message);
      // The archive may be back soon.
      if (env.ARCHIVE) setTimeout(() => ctx.abort(error.message), AWAKE_MS);
      return;
    }
    this.#links = new Links(env, name, this.#host);
  }

  #tell(message) {
    switch (message.type) {
      case 'report':
        this.#leader = message.report.leader ?? '';
        break;
      case 'formed':
        this.#formed.resolve();
        break;
      case 'halted':
        this.#halt(message.reason);
        break;
      case 'failed':
        // The next run starts from what is durable.
        this.ctx.abort(message.reason);
        break;
      case 'torn':
        console.warn('kvorum:', message.words);
        break;
    }
  }

  #halt(reason) {
    console.error('kvorum:', reason);
    this.#halted = reason;
    this.#formed.resolve();
    this.#host?.shut();
  }
}

function optionsOf(env, name) {
  const quotaBytes = bytesOf(env, 'QUOTA_BYTES');
  if (quotaBytes > QUOTA_MAX_BYTES) throw new RangeError(`QUOTA_BYTES is at most ${QUOTA_MAX_BYTES}`);
  return {
    cluster: 'default',
    member: name,
    members: members(env),
    clock: objectClock(),
    // Objects share the 128 MB of their isolate.
    lowMemory: true,
    quotaBytes,
    relay: listOf(env.RELAY),
    ...env.JOIN && { members: [name], permanent: true, ...invited(env.JOIN) },
  };
}
