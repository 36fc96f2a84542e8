// Finds the wasm modules. Some bundlers do not include them, so options can override their URLs.

/// <reference lib="dom" />

import { compiledOnce } from '../host/compiled.js';

/** @param {string} option */
const advice = (option) =>
  `pass its URL with ${option === 'sidecarWasm' ? 'openStore' : 'open'}({ ${option}: URL })`;

/**
 * @param {() => URL} defaultUrl the default address, relative to this script
 * @param {string} name of the file
 * @param {string} option
 */
function resolveUrl(defaultUrl, name, option) {
  try {
    return defaultUrl();
  } catch {
    // A bundle that is not a module has no `import.meta.url`.
    throw new Error(`the bundle does not include kvorum's ${name}: ${advice(option)}`);
  }
}

/** @param {() => URL} defaultUrl @param {string} name @param {string} option */
const compiler = (defaultUrl, name, option) =>
  compiledOnce(async (url) => {
    const address = url ?? resolveUrl(defaultUrl, name, option);
    const response = await fetch(address).catch((cause) => {
      const text = `kvorum needs ${name}, and cannot load ${address} (${cause.message})`;
      throw new TypeError(`${text}: try again online, or let a service worker cache it`, { cause });
    });
    const type = response.headers.get('Content-Type');
    // Many servers return a page instead of an error for missing files.
    if (!response.ok || type?.startsWith('text/html')) {
      throw new Error(`kvorum needs ${name}, and it is not at ${response.url}: ${advice(option)}`);
    }
    // Streaming compilation requires the wasm MIME type.
    if (type === 'application/wasm') return WebAssembly.compileStreaming(response);
    return WebAssembly.compile(await response.arrayBuffer());
  });

export const wasmModule = compiler(
  () => new URL('../generated/kvorum_worker_bg.wasm', import.meta.url),
  'kvorum_worker_bg.wasm',
  'wasm',
);

/** The module for backups and exports, which is loaded by the first of them. */
export const sidecarModule = compiler(
  () => new URL('../generated/kvorum_sidecar_bg.wasm', import.meta.url),
  'kvorum_sidecar_bg.wasm',
  'sidecarWasm',
);
