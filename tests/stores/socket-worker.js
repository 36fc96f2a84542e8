// Adds to store-worker.js the option `socket`, a rule, a clock that jumps, and a way to put a store to sleep.

import { ownStore, serveApi } from 'kvorum/cloudflare';

import { Running } from '../../worker/package/cloudflare/store/running.js';
import { ahead, jump } from './ahead.js';
import { crowd } from './crowd.js';
import worker, { Store as Base, actions } from './store-worker.js';

// workerd does not log these by itself.
globalThis.addEventListener('unhandledrejection', ({ reason }) =>
  console.error('Unhandled rejection:', reason?.stack ?? reason),
);

const awake = new Map();
const { start } = Running;
Running.start = async (parts, name, settings) => {
  awake.set(name, await start(parts, name, settings));
  return awake.get(name);
};
let isBanned = false;
let cookie;
let upgrades = 0;
let diesAfterWrite = false;

const { call } = Running.prototype;
Running.prototype.call = async function (...args) {
  const dies = diesAfterWrite && this === awake.get('alone');
  if (dies) diesAfterWrite = false;
  const answer = await call.apply(this, args);
  if (dies) await this.ctx.storage.sync().then(() => this.ctx.abort('a test ends it'));
  return answer;
};

/** A value that begins with `@` names its author. */
function allow({ bytes, claims }) {
  // The fuzzer also writes values that are not text.
  const value = new TextDecoder().decode(bytes.value);
  if (value.startsWith('@') && value.split(' ')[0] !== claims.user)
    return `${value} was sent as another user, ${claims.user}`;
  return !value.includes('!') || 'no shouting';
}

export class Store extends ahead(Base) {
  options(name) {
    const react = async ({ value }) => {
      await new Promise((resume) => setTimeout(resume, Number(value)));
      await ownStore(this).put('reacted', value);
    };
    return {
      ...(name.startsWith('ruled') && { allow }),
      ...(name.endsWith('reacting') && { on: { 'wait/': react } }),
    };
  }

  /** Writes through `ownStore` while no timer of the object can fire. */
  putBlocking(count) {
    return this.ctx.blockConcurrencyWhile(async () => {
      for (let made = 0; made < count; made += 1) await ownStore(this).put('own', `${made}`);
    });
  }

  /** Writes many keys in one call. Returns the most blocked sections that have waited at once. */
  async import(count, bytes) {
    const counts = { waiting: 0, mostWaiting: 0 };
    const block = this.ctx.blockConcurrencyWhile.bind(this.ctx);
    this.ctx.blockConcurrencyWhile = (work) => {
      counts.mostWaiting = Math.max(counts.mostWaiting, (counts.waiting += 1));
      return block(() => ((counts.waiting -= 1), work()));
    };
    const etcd = ownStore(this);
    for (let row = 0; row < count; row += 1) await etcd.put(`row/${row}`, 'x'.repeat(bytes));
    return counts.mostWaiting;
  }

  receipts() {
    return this.ctx.storage.sql.exec('SELECT * FROM kvorum_receipts').toArray().length;
  }

  /** Frees the member as hibernation does, without the wait of 10 s. */
  async doze(name) {
    while (awake.get(name) && !awake.get(name).isLost && awake.get(name).state() !== 'resting')
      await new Promise((resume) => setTimeout(resume, 20));
    awake.get(name)?.abandon();
  }
}

Object.assign(actions, {
  ban: () => (isBanned = true),
  logIn: (env, caller) => (cookie = caller),
  crowd: (env, name, ms) => crowd(ms),
  object: (env, name, method, ...args) => env.STORES.getByName(name)[method](...args),
  dieAfterWrite: () => (diesAfterWrite = true),
  doze: (env, name) => env.STORES.getByName(name).doze(name),
  receipts: (env, name) => env.STORES.getByName(name).receipts(),
  jump: (env, name, ms) => jump(env, [name], ms),
});

/** Fails the second socket, and hides the offer, as an application's own CORS headers do. */
async function flaky(request, env) {
  const isSocket = request.headers.has('Upgrade');
  if (isSocket && ++upgrades === 2) return new Response('', { status: 502 });
  const response = await serveApi(request, env.STORES, { secret: env.SECRET, socket: true });
  if (!isSocket) response.headers.delete('Kvorum-Socket');
  return response;
}

export default {
  fetch(request, env) {
    const [, route, store] = new URL(request.url).pathname.split('/');
    if (route === 'flaky') return flaky(request, env);
    if (route === 'one') return serveApi(request, env.STORES, { secret: env.SECRET, socket: true });
    if (route === 'blocked' && request.headers.has('Upgrade'))
      return new Response('', { status: 400 });
    if (route !== 'brief' && route !== 'blocked') return worker.fetch(request, env);
    if (isBanned) return new Response('banned', { status: 403 });
    return serveApi(request, env.STORES, {
      store,
      access: 'write',
      ...cookie,
      socket: { ttl: 60 },
    });
  },
};
