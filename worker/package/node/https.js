// A `fetch` with a client certificate and custom CAs, which Node's own `fetch` does not support.

/// <reference types="node" />

import { builtin } from './builtin.js';

/** @import { AgentOptions } from 'node:https' */

// The idle time after which a connection is closed, as in Node's own `fetch`.
const IDLE_MS = 4000;

/**
 * @param {AgentOptions} certificates
 * @returns {typeof fetch}
 */
export function secured(certificates) {
  const { Agent, request } = builtin('node:https');
  const { Readable } = builtin('node:stream');
  const agent = new Agent({ ...certificates, keepAlive: true, timeout: IDLE_MS });
  return (url, { method, headers, body, signal } = {}) =>
    new Promise((resolve, reject) => {
      const options = {
        agent,
        method,
        // Send `accept`, as `fetch` does. Without it, etcd's gateway would authenticate the caller
        // as the user named in the server's own certificate.
        headers: { accept: '*/*', ...Object.fromEntries(new Headers(headers)) },
        signal: signal ?? undefined,
      };
      const sent = request(String(url), options, (answer) => {
        const { statusCode: status, statusMessage: statusText } = answer;
        const stream = /** @type {ReadableStream} */ (Readable.toWeb(answer));
        resolve(new Response(stream, { status, statusText }));
      });
      // Errors have the same form as those of `fetch`.
      sent.on('error', (cause) => reject(new TypeError('fetch failed', { cause })));
      sent.end(body);
    });
}
