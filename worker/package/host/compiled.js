// Compiles the wasm module once for all clusters of a process or a page.

/** @import { OpenOptions } from '../index.js' */

/**
 * Returns a function that compiles the module given by the option `wasm`, and caches the result.
 *
 * @param {(location: string | undefined) => Promise<WebAssembly.Module>} load
 * @returns {(wasm?: OpenOptions['wasm']) => Promise<WebAssembly.Module>}
 */
export function compiledOnce(load) {
  /** @type {{ source: unknown, module: Promise<WebAssembly.Module> } | undefined} */
  let latest;
  return (wasm) => {
    const source = typeof wasm === 'object' && 'href' in wasm ? wasm.href : wasm;
    if (latest && latest.source === source) return latest.module;
    const module =
      typeof source === 'object'
        ? WebAssembly.compile(/** @type {BufferSource} */ (source))
        : load(source);
    const entry = { source, module };
    latest = entry;
    // Do not cache a failure, so that the next call tries again.
    module.catch(() => {
      if (latest === entry) latest = undefined;
    });
    return module;
  };
}
