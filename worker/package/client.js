// `kvorum/client`: the client alone, for pages. Vite copies the wasm module into each build that
// imports `kvorum`, also if nothing uses it.

export { Code, EtcdError, connect, json, number, setUser } from './common.js';
