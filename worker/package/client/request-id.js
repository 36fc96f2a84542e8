// Browsers and Deno send a request again, unasked, if a connection that was in use before breaks
// ahead of the answer. A write therefore has an ID, by which Kvorum knows its copy. etcd ignores
// the field.

import { WRITE } from './ttl.js';

export const WRITES = /^\/v3\/kv\/(put|deleterange|txn)$/;
const ID = /^\{"kvorum_request":"([\d,]{1,48})",?/;

/** The body of a request by HTTP. @param {string} path @param {object} request */
export function bodyOf(path, request) {
  if (!WRITES.test(path) && !Object(request)[WRITE]) return JSON.stringify(request);
  // A seeded client must not repeat the IDs of another one with its seed.
  const id = crypto.getRandomValues(new Uint32Array(3)).join();
  return JSON.stringify({ kvorum_request: id, ...request });
}

/** Splits a body into its ID, if it has one, and the request without it. @param {string} body */
export function splitId(body) {
  const [start, id] = ID.exec(body) ?? [];
  return { id, request: start ? `{${body.slice(start.length)}` : body };
}
