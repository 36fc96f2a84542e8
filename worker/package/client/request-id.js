// Adds an ID to each write by HTTP, by which Kvorum recognizes a duplicate. Browsers and Deno
// resend a request on their own if a reused connection breaks before the answer. etcd ignores the
// field.

import { WRITE } from './ttl.js';

export const WRITES = /^\/v3\/kv\/(put|deleterange|txn)$/;
const ID = /^\{"kvorum_request":"([\d,]{1,48})",?/;

/** Not from the client's seeded randomness: two clients with one seed would get the same IDs. */
export const newId = () => crypto.getRandomValues(new Uint32Array(3)).join();

/**
 * The body of a request by HTTP. The request keeps an ID that it has.
 *
 * @param {string} path
 * @param {object} request
 */
export function bodyOf(path, request) {
  if (!WRITES.test(path) && !Object(request)[WRITE]) return JSON.stringify(request);
  return JSON.stringify({ kvorum_request: newId(), ...request });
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
