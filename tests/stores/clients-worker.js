// Adds to store-worker.js what the tests of clients need: classes that are no stores, objects that
// restart or go silent at a chosen moment, and a look at the work of sockets.

/* global WebSocketPair, WebSocketRequestResponsePair */

import { DurableObject } from 'cloudflare:workers';
import { serveApi, store } from 'kvorum/cloudflare';

import { BEAT_MS } from '../../worker/package/client/pulse.js';
import { useTimers } from '../../worker/package/client/time.js';
import { Watches } from '../../worker/package/cloudflare/store/watches.js';
import worker, { Store as Base } from './store-worker.js';

const counts = { sockets: 0, messages: 0, progressAtOnce: 0 };
/** The paths of calls after which the object restarts, once each, before it answers. */
let restartsAfter = [];
let isDeaf = false;

let progressNow = 0;
const { requestProgress } = Watches.prototype;
Watches.prototype.requestProgress = function () {
  progressNow += 1;
  counts.progressAtOnce = Math.max(counts.progressAtOnce, progressNow);
  queueMicrotask(() => {
    progressNow = 0;
  });
  requestProgress.call(this);
};

export class Store extends Base {
  async kvorumCall(caller, path, ...more) {
    const answer = await super.kvorumCall(caller, path, ...more);
    if (restartsAfter[0] !== path) return answer;
    restartsAfter.shift();
    await this.ctx.storage.sync();
    return this.crash();
  }

  fetch(request) {
    counts.sockets += 1;
    return super.fetch(request);
  }

  async webSocketMessage(socket, message) {
    counts.messages += 1;
    if (!isDeaf) await super.webSocketMessage(socket, message);
  }

  setOwnAutoResponse() {
    this.ctx.setWebSocketAutoResponse(new WebSocketRequestResponsePair('own', 'answer'));
  }
}

export class Plain {}
export class Empty extends DurableObject {}
export class Chat extends DurableObject {
  fetch() {
    const { 0: theirs, 1: ours } = new WebSocketPair();
    this.ctx.acceptWebSocket(ours);
    return new Response(null, { status: 101, webSocket: theirs });
  }
}

const actions = {
  counts: () => counts,
  ownAutoResponse: (env, name) => env.STORES.getByName(name).setOwnAutoResponse(),
  deafen(env, name, deaf) {
    isDeaf = deaf;
  },

  /** Lets the beats of pulses and of HTTP streams come every 200 ms. */
  hurry: () =>
    useTimers({
      now: () => performance.now(),
      setTimeout: (then, ms) => setTimeout(then, ms === BEAT_MS ? 200 : ms),
      clearTimeout: (timer) => clearTimeout(timer),
    }),

  restartAfter(env, name, ...paths) {
    restartsAfter = paths.map((path) => `/v3/${path}`);
  },

  /** Restarts the object just as the work under a lock ends. */
  restartInLock: (env, name, fails) =>
    store(env.STORES, name).lock(
      'l',
      () => {
        env.STORES.getByName(name)
          .crash()
          .catch(() => {});
        if (fails) throw new Error('the work has failed');
        return 'done';
      },
      { ttl: 600 },
    ),

  /** The errors of all kinds of use of a store. */
  failures(env, name, binding) {
    const etcd = store(env[binding], name);
    const uses = [
      etcd.get('k'),
      etcd.watch('k').ready,
      etcd.live('k')[Symbol.asyncIterator]().next(),
      etcd.lock('l', () => {}),
      etcd.backup(),
    ];
    return Promise.all(uses.map((use) => use.catch(({ code, message }) => ({ code, message }))));
  },

  /** The code of the error of a put, if the platform's error has these properties. */
  codeFor(env, name, properties) {
    const kvorumCall = () => Promise.reject(Object.assign(new Error('failed'), properties));
    const stores = { idFromName: String, get: () => ({ kvorumCall }) };
    return store(stores, name)
      .put('k', '')
      .catch(({ code }) => code);
  },
};

export default {
  async fetch(request, env) {
    const [, route, part, name] = new URL(request.url).pathname.split('/');
    if (route === 'open')
      return serveApi(request, env[part], { store: decodeURIComponent(name), access: 'admin' });
    if (route !== 'act' || !actions[part]) return worker.fetch(request, env);
    try {
      return Response.json({ result: await actions[part](env, ...(await request.json())) });
    } catch ({ code, message }) {
      return Response.json({ error: { code, message } });
    }
  },
};
