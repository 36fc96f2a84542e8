// Finds the two files that members need besides the page's script: the wasm module, and the script
// for threads. Some bundlers do not include them, so options can override their URLs.

/// <reference lib="dom" />

import { compiledOnce } from '../host/compiled.js';

const WASM = 'kvorum_worker_bg.wasm';

/** @param {'wasm' | 'thread'} option */
const advice = (option) => `pass its URL with open({ ${option}: URL })`;

/**
 * @param {() => URL} defaultUrl the default address, relative to this script
 * @param {string} name of the file
 * @param {'wasm' | 'thread'} option
 */
function resolveUrl(defaultUrl, name, option) {
  try {
    return defaultUrl();
  } catch {
    // A bundle that is not a module has no `import.meta.url`.
    throw new Error(`the bundle does not include kvorum's ${name}: ${advice(option)}`);
  }
}

export const wasmModule = compiledOnce(async (url) => {
  const defaultUrl = () => new URL('../generated/kvorum_worker_bg.wasm', import.meta.url);
  const response = await fetch(url ?? resolveUrl(defaultUrl, WASM, 'wasm'));
  const type = response.headers.get('Content-Type');
  // Many servers return a page instead of an error for missing files.
  if (!response.ok || type?.startsWith('text/html')) {
    throw new Error(`kvorum needs ${WASM}, and it is not at ${response.url}: ${advice('wasm')}`);
  }
  // Streaming compilation requires the wasm MIME type.
  if (type === 'application/wasm') return WebAssembly.compileStreaming(response);
  return WebAssembly.compile(await response.arrayBuffer());
});

/**
 * Starts a thread. `failed` is called with the reason if it ends.
 *
 * @param {string | URL | undefined} url
 * @param {(reason: string) => void} failed
 */
export function startThread(url, failed) {
  // Bundlers recognise only this exact expression.
  const start = () => new Worker(new URL('./thread.js', import.meta.url), { type: 'module' });
  const worker = url ? new Worker(url, { type: 'module' }) : start();
  worker.onerror = ({ message }) =>
    failed(
      message ||
        'the script kvorum/thread could not be ' +
          `loaded: ${advice('thread')}, and allow it in the page's worker-src policy`,
    );
  return worker;
}
