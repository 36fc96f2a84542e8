// `kvorum/cloudflare`: a store for each name, as a Durable Object that sleeps.
//
//   Worker                                  object
//   store()    ─ way.js ──┬─ RPC ─────────► store.js ─ scope.js ─► running.js ─► member (wasm)
//   serveApi() ─ serve.js ┴─ WebSocket ───► sockets.js: watches.js, waiter.js

export { Code, EtcdError } from '../error.js';
export { json, number } from '../values.js';
export { store } from './client.js';
export { servePage } from './page.js';
export { serveApi } from './serve.js';
export { Store } from './store.js';
export { signToken } from './tokens.js';
