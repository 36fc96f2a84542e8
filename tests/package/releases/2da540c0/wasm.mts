// A program for the wasm modules, as bundlers import them.

import { open } from 'kvorum';
import sidecar from 'kvorum/kvorum_sidecar_bg.wasm';
import worker from 'kvorum/kvorum_worker_bg.wasm';

export const fakes = { default: ['a', new Uint8Array()] satisfies (typeof worker)[] };

export const opened = [worker, sidecar].map((wasm) => open({ wasm }));
