// Finds out whether a call writes, and whether it has written a key, from its request and its answer:
// in gRPC's protobuf, or in the gateway's JSON.

import { compare, fromBase64 } from '../client/bytes.js';
import { reader } from '../client/protobuf.js';

const WRITE = /^\/(?:etcdserverpb\.KV|v3\w*\/kv)\/(put|deleterange|txn)$/i;
const OTHER_WRITE = /\/(compact|compaction|(lease\/?)(grant|revoke)|unlock|proclaim|resign)$/i;
const RANGE = /^\/(?:etcdserverpb\.KV|v3\w*\/kv)\/range$/i;

/**
 * A message in either encoding. Each method takes the number and the name of a field.
 *
 * @typedef {object} Message
 * @property {(number: number, name: string) => Uint8Array} bytes
 * @property {(number: number, name: string) => boolean} isSet for a flag or a count
 * @property {(number: number, name: string) => bigint} integer
 * @property {(number: number, name: string) => Message[]} messages
 */

/**
 * @param {Uint8Array} key
 * @param {string} path
 * @param {Uint8Array | string | object} request
 * @param {Uint8Array | object} answer
 */
export function hasWritten(key, path, request, answer) {
  const kind = WRITE.exec(path)?.[1].toLowerCase();
  if (!kind) return false;
  const write = { put, deleterange: deleteRange, txn }[kind];
  return write?.(key, requestOf(request), messageOf(answer)) ?? false;
}

/** @param {string} path @param {Uint8Array | string | object} request */
export function isWrite(path, request) {
  const kind = WRITE.exec(path)?.[1].toLowerCase();
  return kind === 'txn' ? ifValid(request, mayWrite) : Boolean(kind) || OTHER_WRITE.test(path);
}

/** @param {string} path @param {Uint8Array | string | object} request */
export const isLinearizableRead = (path, request) =>
  RANGE.test(path) && ifValid(request, (range) => !range.isSet(7, 'serializable'));

/** The member refuses an invalid request in its own words. @param {any} request @param {(message: Message) => boolean} holds */
function ifValid(request, holds) {
  try {
    return holds(requestOf(request));
  } catch {
    return false;
  }
}

/** @param {Uint8Array | string | object} request */
const requestOf = (request) =>
  messageOf(typeof request === 'string' ? JSON.parse(request || '{}') : request);

/** @param {Message} request of a transaction @returns {boolean} */
const mayWrite = (request) =>
  [...request.messages(2, 'success'), ...request.messages(3, 'failure')].some(
    (operation) =>
      operation.messages(2, 'request_put').length > 0 ||
      operation.messages(3, 'request_delete_range').length > 0 ||
      operation.messages(4, 'request_txn').some(mayWrite),
  );

/** The first revision of the watch that a request creates; 0 for now. @param {any} request @returns {bigint | undefined} */
export function startRevisionOf(request) {
  try {
    const [create] = requestOf(request).messages(1, 'create_request');
    return create?.integer(3, 'start_revision');
  } catch {
    return undefined;
  }
}

/** @typedef {(key: Uint8Array, request: Message, answer: Message) => boolean} Write */

/** @type {Write} */
const put = (key, request) => compare(request.bytes(1, 'key'), key) === 0;

/** @type {Write} */
function deleteRange(key, request, answer) {
  if (!answer.isSet(2, 'deleted')) return false;
  const [start, end] = [request.bytes(1, 'key'), request.bytes(2, 'range_end')];
  if (end.length === 0) return compare(start, key) === 0;
  const hasNoEnd = end.length === 1 && end[0] === 0;
  return compare(start, key) <= 0 && (hasNoEnd || compare(key, end) < 0);
}

/** @type {Array<[number, string, Write]>} The writes among the fields of `RequestOp` and `ResponseOp`. */
const OPERATIONS = [
  [2, 'put', put],
  [3, 'delete_range', deleteRange],
  [4, 'txn', txn],
];

/** @type {Write} */
function txn(key, request, answer) {
  const branch = answer.isSet(2, 'succeeded')
    ? request.messages(2, 'success')
    : request.messages(3, 'failure');
  const responses = answer.messages(3, 'responses');
  return branch.some((operation, index) =>
    OPERATIONS.some(([number, name, write]) => {
      const [inner] = operation.messages(number, `request_${name}`);
      const [response] = responses[index]?.messages(number, `response_${name}`) ?? [];
      return inner && response && write(key, inner, response);
    }),
  );
}

/**
 * @param {any} message
 * @returns {Message}
 */
function messageOf(message) {
  if (message instanceof Uint8Array) {
    const read = reader(message);
    return {
      bytes: read.bytes,
      integer: (number) => read.integer(number),
      isSet: (number) => read.integer(number) !== 0n,
      messages: (number) => read.list(number).map(messageOf),
    };
  }
  // The gateway also accepts names in camel case, and base64 for URLs.
  const get = (/** @type {string} */ name) =>
    message[name] ?? message[name.replace(/_(.)/g, (_, letter) => letter.toUpperCase())];
  return {
    bytes: (_, name) => fromBase64((get(name) ?? '').replaceAll('-', '+').replaceAll('_', '/')),
    isSet: (_, name) => Number(get(name) ?? 0) !== 0,
    integer: (_, name) => BigInt(get(name) ?? 0),
    messages: (_, name) => [get(name) ?? []].flat().map(messageOf),
  };
}
