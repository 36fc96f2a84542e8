// The stores of one isolate share one instance of the member's module: an instance takes more than a
// megabyte, and a small store in it a tenth of that. store/memory.js bounds their heap.

/** @import { Exports as Wasm } from '../../generated/kvorum_worker.js' */

/** @type {Wasm | undefined} */
let shared;

/**
 * Whether an instance has panicked, or an object was killed while it ran there.
 *
 * @param {Wasm} wasm
 */
export const isBroken = (wasm) => Boolean(wasm.hasCrashed || wasm.isInCall);

/**
 * Stands for a broken instance, so that its memory can be collected.
 *
 * @param {Wasm} wasm
 * @returns {Wasm}
 */
export const remainsOf = ({ Work }) => /** @type {any} */ ({ hasCrashed: true, Work, lastPanic });
const lastPanic = () => undefined;

/** The shared instance, unless there is none yet, or it is broken. */
export const currentInstance = () => (shared && !isBroken(shared) ? shared : undefined);

/**
 * The instance for the start of a store.
 *
 * @param {() => Promise<Wasm>} instantiate makes a new instance
 */
export async function sharedInstance(instantiate) {
  // An object cannot await another one's promise, so two may each make an instance. One is dropped.
  const made = currentInstance() ?? (await instantiate());
  shared = currentInstance() ?? made;
  return shared;
}
