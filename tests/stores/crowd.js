// Runs in a Worker, and puts its stores under the pressure of a crowded isolate.

import { currentInstance } from '../../worker/package/cloudflare/object/instances.js';
import { Resident } from '../../worker/package/cloudflare/store/memory.js';

const CROWDED_BYTES = 21 * 1024 * 1024;

/** For this time, of at most a second, the heap counts as crowded, and another store has its turn. */
export async function crowd(ms) {
  const wasm = currentInstance();
  if (!wasm) return;
  wasm.realHeapBytes ??= wasm.heapBytes;
  wasm.heapBytes = () => CROWDED_BYTES;
  await new Resident('neighbour').use(() => new Promise((resolve) => setTimeout(resolve, ms)));
  wasm.heapBytes = wasm.realHeapBytes;
}
