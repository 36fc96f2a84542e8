// Adds an ID to each write by HTTP, by which Kvorum recognizes a duplicate. Browsers and Deno
// resend a request on their own if a reused connection breaks before the answer. etcd ignores the
// field.

import { WRITE } from './ttl.js';

export const WRITES = /^\/v3\/kv\/(put|deleterange|txn)$/;
const ID = /^\{"kvorum_request":"([\d,]{1,48})",?/;

/**
 * The body of a request by HTTP.
 *
 * @param {string} path
 * @param {object} request
 */
export function bodyOf(path, request) {
  if (!WRITES.test(path) && !Object(request)[WRITE]) return JSON.stringify(request);
  // Do not use the client's seeded randomness: two clients with the same seed would get the same
  // IDs.
  const id = crypto.getRandomValues(new Uint32Array(3)).join();
  return JSON.stringify({ kvorum_request: id, ...request });
}

/**
 * Splits a body into its ID, if it has one, and the request without it.
 *
 * @param {string} body
 */
export function splitId(body) {
  const [start, id] = ID.exec(body) ?? [];
  return { id, request: start ? `{${body.slice(start.length)}` : body };
}
