// The part of `kvorum` that needs no wasm: for a page that only connects.

export { Code, EtcdError, connect, json, number, setUser } from './index.js';
export type * from './index.js';
