// The interface between a Worker and a store's object: callers, paths, answers, and their limits.

import { EXPIRED } from '../../client/protocol.js';
import { Code, EtcdError } from '../../client/error.js';
import { checkNesting, tooDeep } from '../../client/nesting.js';
import { shown } from '../../client/options.js';
import { WRITE } from '../../client/ttl.js';
import { REQUEST_BYTES } from '../../http/routes.js';

/** @import { Access, TokenLimits } from '../index.js' */

/**
 * @typedef {import('../../http/json.js').Answer} Answer
 * @typedef {object} Caller
 * @property {string} store the store's name, which its object cannot find out by itself
 * @property {Access} access
 * @property {string} [prefix] the keys that it may read and write; set only for callers outside the
 *   Worker
 * @property {string} [readPrefix] further keys that it may read
 * @property {object} [claims] for the store's rule
 * @property {number} [expires] when the caller's token expires, in the unit of `Date.now`
 * @property {TokenLimits} [limits] the limits of the caller's token
 * @property {true} [hasChannel] whether `serveApi` has the option `socket`
 * @property {string} [user] the token of an etcd user
 * @property {string[]} [grantedLeases] set within the object: the leases granted for the `ttl` of
 *   the current write
 * @property {boolean} [isOwn] whether it is `ownStore()`
 */

export const CALLER_HEADER = 'Kvorum-Caller';
/**
 * The prefix of a flow control marker. The reader of a socket sends the marker back, to acknowledge
 * all messages before it.
 */
export const MARKER = '{"acknowledge":';

export const [PUT, DELETE, TXN] = ['/v3/kv/put', '/v3/kv/deleterange', '/v3/kv/txn'];
export const WATCH = '/v3/watch';
export const OBSERVE = '/v3/election/observe';
export const KEEP_ALIVE = '/v3/lease/keepalive';
export const CAMPAIGN = '/v3/election/campaign';
export const SNAPSHOT = '/v3/maintenance/snapshot';
export const RELAY = '/relay';

export const NEEDS_UPLOAD = 'nothing was restored. With `during`, a restore needs no upload first';

const [NAME_BYTES, PREFIX_BYTES] = [256, 1024];

/**
 * Whether a call waits in the queue of a lock or an election.
 *
 * @param {string} path
 */
export const waits = (path) => path === '/v3/lock/lock' || path === CAMPAIGN;

const LEASE_CALL = /lease\/(grant|keepalive)/;

/**
 * Whether a call, or a message of a socket, may grant or renew a lease.
 *
 * @param {string} path
 * @param {string} text
 */
export const mayStartLease = (path, text) =>
  LEASE_CALL.test(path) || waits(path) || LEASE_CALL.test(text) || /ttl\\?"/.test(text);

export const tooLarge = () =>
  new EtcdError(Code.ResourceExhausted, `a request of more than ${REQUEST_BYTES} bytes of JSON`);

export const noChannel = () =>
  new EtcdError(Code.Unimplemented, 'kvorum: this socket needs the option socket of serveApi');

/** @param {string} reason */
export const invalidToken = (reason) =>
  new EtcdError(Code.Unauthenticated, `etcdserver: invalid auth token: ${reason}`);

/** @param {Caller} caller */
export function checkExpiry({ expires = Infinity }) {
  if (Date.now() >= expires) throw invalidToken(EXPIRED);
}

/**
 * Whether a text has more than `bytes` in UTF-8. A code unit takes at most three bytes, so most
 * texts need not be encoded.
 *
 * @param {string} text
 * @param {number} bytes
 */
const isLonger = (text, bytes) =>
  3 * text.length > bytes && new TextEncoder().encode(text).length > bytes;

/** @param {unknown} name @returns {asserts name is string} */
export function checkName(name) {
  const isText = typeof name === 'string' && !/\p{Surrogate}/u.test(name);
  if (!isText || name === '' || isLonger(name, NAME_BYTES)) {
    const given = isText && name ? 'a longer one' : shown(name);
    throw new TypeError(
      `the name of a store is a text of 1 to ${NAME_BYTES} bytes, and not ${given}`,
    );
  }
}

/** @param {string} what @param {unknown} prefix @returns {asserts prefix is string} */
export function checkPrefix(what, prefix) {
  if (typeof prefix !== 'string' || /\p{Surrogate}/u.test(prefix) || isLonger(prefix, PREFIX_BYTES))
    throw new TypeError(`${what} is a text of at most ${PREFIX_BYTES} bytes`);
}

/**
 * Converts an error into an answer. Errors are returned and not thrown, because RPC would drop
 * their code.
 *
 * @param {any} error
 * @returns {Answer}
 */
export function refusal(error) {
  const text = String(error?.message ?? error);
  if (error instanceof EtcdError) return { code: error.code, text };
  // Use codes that a client does not retry. Otherwise a watch with a wrong option would reconnect
  // for ever.
  return {
    code:
      error instanceof TypeError || error instanceof RangeError
        ? Code.InvalidArgument
        : Code.FailedPrecondition,
    text,
  };
}

/**
 * Runs `work`, and converts its result or its error into an answer.
 *
 * @param {() => Promise<object>} work
 */
export const answered = (work) =>
  work().then((result) => ({ code: 0, text: JSON.stringify(result) }), refusal);

/**
 * Returns the message in an answer, or throws its error.
 *
 * @param {Answer} answer
 */
export function resultOf({ code, text }) {
  if (code !== 0) throw new EtcdError(code, text);
  return JSON.parse(text);
}

/**
 * Parses a client's request. Numbers of more than 53 bits, such as IDs of leases, become texts.
 *
 * @param {string} text
 * @returns {Record<string, any>}
 */
export function parseRequest(text) {
  /** @type {(name: string, value: unknown, context?: { source?: string }) => unknown} */
  const exactly = (_, value, context) =>
    typeof value === 'number' && !Number.isSafeInteger(value) ? context?.source : value;
  let request;
  try {
    request = JSON.parse(text.trim() || '{}', /\d{16}/.test(text) ? exactly : undefined);
  } catch (error) {
    // With a reviver, the parser itself overflows the stack. The error below covers all others.
    if (error instanceof RangeError) throw tooDeep();
  }
  if (request?.constructor !== Object)
    throw new EtcdError(Code.InvalidArgument, 'the request is not an object in JSON');
  checkNesting(request);
  checkNesting(request[WRITE]);
  return request;
}

/**
 * A field of a request, by etcd's name for it or by that name in camel case.
 *
 * @param {any} message
 * @param {string} name
 */
export const fieldOf = (message, name) =>
  message[name] ?? message[name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())] ?? undefined;

/**
 * Decodes a field in standard or URL-safe base64.
 *
 * @param {unknown} field
 */
export function bytesOf(field = '') {
  try {
    if (typeof field === 'string') {
      return Uint8Array.from(atob(field.replaceAll('-', '+').replaceAll('_', '/')), (char) =>
        char.charCodeAt(0),
      );
    }
  } catch {
    // Fall through to the error below, which covers all malformed fields.
  }
  throw new EtcdError(Code.InvalidArgument, 'a key or a name in the request is not in base64');
}

/**
 * The ID of a lease in a request.
 *
 * @param {unknown} field
 */
export function leaseId(field = 0) {
  if (typeof field !== 'object' && /^-?\d{1,19}$/.test(String(field))) return BigInt(String(field));
  throw new EtcdError(Code.InvalidArgument, 'the ID of a lease in the request is not an integer');
}

/**
 * Reads a whole stream; undefined if it has more than `limit` bytes.
 *
 * @param {any} stream
 * @param {number} limit
 */
export async function readAll(stream, limit) {
  const pieces = [];
  let length = 0;
  for await (const piece of stream ?? []) {
    length += piece.length;
    // Over the limit, keep reading and discard the data, so that the sender can finish and receive
    // the error.
    if (length > limit) pieces.length = 0;
    else pieces.push(piece);
  }
  return length > limit ? undefined : new Blob(pieces);
}
