// Stores of one isolate share instances of the node's module: an instance takes more than a
// megabyte, and a small store in it a tenth of that.
//
// The platform evicts an object without notice, so its memory in an instance is never freed. An
// instance therefore takes a limited number of starts, and is collected with the last of its stores.

const STARTS = 16;

/** @type {{ wasm: object, starts: number } | undefined} */
let newest;

/**
 * An instance for the start of one store.
 *
 * @template {object} Wasm
 * @param {() => Promise<Wasm>} instantiate makes a new instance
 * @returns {Promise<Wasm>}
 */
export async function sharedInstance(instantiate) {
  // `Host` sets `hasCrashed` on an instance after a panic.
  if (!newest || newest.starts >= STARTS || 'hasCrashed' in newest.wasm) {
    const wasm = await instantiate();
    newest = { wasm, starts: 0 };
  }
  newest.starts += 1;
  return /** @type {Wasm} */ (newest.wasm);
}
