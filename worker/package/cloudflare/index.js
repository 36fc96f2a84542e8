// `kvorum/cloudflare`: a store for each name, as a Durable Object that sleeps.
//
//   Worker                                  object
//   store()    ─ way.js ──┬─ RPC ─────────► store.js ─ scope.js ─► running.js ─► member (wasm)
//   serveApi() ─ serve.js ┴─ WebSocket ───► sockets.js: watches.js, waiter.js, presence.js

export { Code, EtcdError } from '../client/error.js';
export { json, number } from '../client/values.js';
export { store } from './store/client.js';
export { ownStore } from './store/own.js';
export { servePage } from './store/page.js';
export { serveApi } from './store/serve.js';
export { Store } from './store/store.js';
export { signToken } from './store/tokens.js';
