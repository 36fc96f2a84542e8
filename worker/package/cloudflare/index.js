// `kvorum/cloudflare`: a store for each name, as a Durable Object that sleeps.
//
//   Worker                                      object
//   store()    ─ transport.js ┬─ RPC ─────────► store.js ─ scope.js ─► running.js ─► member (wasm)
//   serveApi() ─ serve.js ────┴─ WebSocket ───► sockets.js: watches.js, waiter.js, presence.js

export * from './client.js';
export { ownStore } from './store/own.js';
export { readKey } from './store/rule-reads.js';
export { Store } from './store/store.js';
export { store } from './store/worker-client.js';
