// Starts the Workers of members, also if the package's scripts come from another origin.

/// <reference lib="dom" />

import { startError } from '../host/starts.js';

/** @import { ErrorKind } from '../index.js' */

/**
 * The URL of a blob for each script of another origin. It is kept, since a Worker may load it late.
 *
 * @type {Map<string, string>}
 */
const blobs = new Map();

/**
 * Starts a thread. `failed` is called with the reason if it ends.
 *
 * @param {string | URL | undefined} url
 * @param {(reason: string, kind?: ErrorKind) => void} failed
 */
export function startThread(url, failed) {
  // Chromium has none in a shared worker, and no browser has one in a service worker.
  if (typeof Worker === 'undefined') {
    throw startError(
      noWorker(
        'as in a shared worker or a service worker: call kvorum in a page, a dedicated Worker or ' +
          "an extension's offscreen document, or keep the data in memory with open({ threads: false })",
      ),
      'NoStorage',
    );
  }
  let worker;
  try {
    worker = acrossOrigins(() =>
      url
        ? new Worker(url, { type: 'module' })
        : // Bundlers recognise only this exact expression.
          new Worker(new URL('./thread.js', import.meta.url), { type: 'module' }),
    );
  } catch (/** @type {any} */ error) {
    throw startError(notLoaded(` (${error.message})`), 'NoStorage');
  }
  worker.onerror = ({ message }) =>
    message ? failed(message) : failed(notLoaded(''), 'NoStorage');
  return worker;
}

/** Other tabs find the kind `NoStorage` by the beginning of this text. @param {string} rest */
const noWorker = (rest) => `kvorum: no Worker can be started, ${rest}`;

/** @param {string} detail */
const notLoaded = (detail) =>
  noWorker(
    `because the script kvorum/thread could not be loaded${detail}: pass its URL with ` +
      "open({ thread: URL }), and allow it in the page's worker-src policy. From another origin " +
      'it needs CORS, and blob: in that policy',
  );

/**
 * Calls `start`, whose `new Worker` may then name a script of any origin. Only that call knows the
 * URL which a bundler has given the script, so the constructor is replaced while it runs.
 *
 * @param {() => Worker} start
 */
function acrossOrigins(start) {
  const real = globalThis.Worker;
  /** @type {ProxyHandler<typeof Worker>} */
  const handler = {
    construct: (_, [url, options]) => new real(ofOwnOrigin(url, options), options),
  };
  Reflect.set(globalThis, 'Worker', new Proxy(real, handler));
  try {
    return start();
  } finally {
    Reflect.set(globalThis, 'Worker', real);
  }
}

/**
 * A Worker's script must have the page's origin. A blob has it, and may import any other script:
 * https://developer.mozilla.org/docs/Web/API/Worker/Worker
 *
 * @param {string | URL} url
 * @param {WorkerOptions} [options]
 */
function ofOwnOrigin(url, options) {
  const { href, origin } = new URL(url, globalThis.document?.baseURI ?? location.href);
  if (!href.startsWith('http') || origin === globalThis.origin) return url;
  const quoted = JSON.stringify(href);
  // webpack turns the script into a classic one.
  const source = options?.type === 'module' ? `import ${quoted};` : `importScripts(${quoted});`;
  const blob =
    blobs.get(source) ?? URL.createObjectURL(new Blob([source], { type: 'text/javascript' }));
  blobs.set(source, blob);
  return blob;
}
