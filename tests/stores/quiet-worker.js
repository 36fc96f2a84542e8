// The Worker of store-quiet.test.mjs. It counts what Cloudflare bills, under a clock that jumps.

import { serveApi } from 'kvorum/cloudflare';

import { Running } from '../../worker/package/cloudflare/store/running.js';
import { ahead, jump } from './ahead.js';
import worker, { Store as Counted } from '../figures/counting-worker.js';

const counts = { sockets: 0, messages: 0, longTimers: 0 };
let running;
let isBanned = false;

const { start } = Running;
Running.start = async (...args) => (running = await start(...args));

const { setTimeout } = globalThis;
globalThis.setTimeout = (then, ms, ...args) =>
  setTimeout(() => {
    if (ms > 500) counts.longTimers += 1;
    then(...args);
  }, ms);

/** Tests look at the object's alarm, and not at that of the subclass. */
class Base extends Counted {
  constructor(ctx, env) {
    const { getAlarm } = ctx.storage;
    super(ctx, env);
    ctx.storage.getAlarm = getAlarm;
  }
}

export class Store extends ahead(Base) {
  webSocketMessage(socket, message) {
    counts.messages += 1;
    return super.webSocketMessage(socket, message);
  }

  /** Frees the member as hibernation does, without the wait of 10 s. */
  async doze() {
    while (!running.isLost && running.state() !== 'resting')
      await new Promise((resume) => setTimeout(resume, 20));
    if (!running.isLost) running.abandon();
  }
}

const ACTIONS = {
  sockets: () => counts,
  ban: () => (isBanned = true),
  jump: (env, ms) => jump(env, ['room'], ms),
  doze: (env) => env.STORES.getByName('room').doze(),
  alarmInMs: async (env) => ((await env.STORES.getByName('room').alarmAt()) ?? 0) - Date.now(),
};

export default {
  async fetch(request, env) {
    const [, route] = new URL(request.url).pathname.split('/');
    if (route in ACTIONS)
      return Response.json((await ACTIONS[route](env, ...(await request.json()))) ?? null);
    if (route !== 'store') return worker.fetch(request, env);
    if (isBanned) return new Response('banned', { status: 403 });
    counts.sockets += 1;
    return serveApi(request, env.STORES, { store: 'room', access: 'write', socket: true });
  },
};
