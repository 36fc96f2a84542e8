// Decodes the answers of etcd's KV service from protobuf, into the objects that messages.js makes of
// their JSON.

import { Reader } from './wire.js';

/** @typedef {(reader: Reader, end: number, asBytes: boolean) => any} Decoder */

/**
 * Decodes the answer for the client's method with this name.
 *
 * @param {keyof typeof DECODERS} name
 * @param {Uint8Array} message
 * @param {unknown} asBytes the option `bytes`
 */
export const decode = (name, message, asBytes) =>
  DECODERS[name](new Reader(message), message.length, Boolean(asBytes));

/** @type {Decoder} */
function get(reader, end, asBytes) {
  const answer = { revision: 0, kvs: /** @type {object[]} */ ([]), count: 0, more: false };
  for (let field; (field = reader.next(end));) {
    if (field === 1) answer.revision = revision(reader);
    else if (field === 2) answer.kvs.push(pair(reader, asBytes));
    else if (field === 3) answer.more = reader.integer() !== 0;
    else if (field === 4) answer.count = reader.integer();
    else reader.skip();
  }
  return answer;
}

/** @type {Decoder} */
function put(reader, end, asBytes) {
  /** @type {{ revision: number, prevKv?: object }} */
  const answer = { revision: 0 };
  for (let field; (field = reader.next(end));) {
    if (field === 1) answer.revision = revision(reader);
    else if (field === 2) answer.prevKv = pair(reader, asBytes);
    else reader.skip();
  }
  return answer;
}

/** @type {Decoder} */
function deleteRange(reader, end, asBytes) {
  const answer = { revision: 0, deleted: 0, prevKvs: /** @type {object[]} */ ([]) };
  for (let field; (field = reader.next(end));) {
    if (field === 1) answer.revision = revision(reader);
    else if (field === 2) answer.deleted = reader.integer();
    else if (field === 3) answer.prevKvs.push(pair(reader, asBytes));
    else reader.skip();
  }
  return answer;
}

/** @type {Decoder} */
function txn(reader, end, asBytes) {
  const answer = { revision: 0, succeeded: false, responses: /** @type {object[]} */ ([]) };
  for (let field; (field = reader.next(end));) {
    if (field === 1) answer.revision = revision(reader);
    else if (field === 2) answer.succeeded = reader.integer() !== 0;
    else if (field === 3) answer.responses.push(operation(reader, asBytes));
    else reader.skip();
  }
  return answer;
}

const DECODERS = { get, put, delete: deleteRange, txn };
/** The decoders of the fields of `ResponseOp`, from field 1. */
const OPERATIONS = [get, put, deleteRange, txn];

/** Reads a `ResponseOp`, which has exactly one field. @param {Reader} reader @param {boolean} asBytes */
function operation(reader, asBytes) {
  const decoder = OPERATIONS[reader.next(reader.enter()) - 1];
  return decoder(reader, reader.enter(), asBytes);
}

/** Reads a header, and returns its revision. @param {Reader} reader */
function revision(reader) {
  let found = 0;
  for (let field, end = reader.enter(); (field = reader.next(end));) {
    if (field === 3) found = reader.integer();
    else reader.skip();
  }
  return found;
}

/** @param {Reader} reader @param {boolean} asBytes */
function pair(reader, asBytes) {
  /** @type {import('../index.js').KeyValue<any, any>} */
  const kv = { key: '', value: '', createRevision: 0, modRevision: 0, version: 0 };
  for (let field, end = reader.enter(); (field = reader.next(end));) {
    if (field === 1) kv.key = asBytes ? reader.bytes() : reader.text();
    else if (field === 2) kv.createRevision = reader.integer();
    else if (field === 3) kv.modRevision = reader.integer();
    else if (field === 4) kv.version = reader.integer();
    else if (field === 5) kv.value = asBytes ? reader.bytes() : reader.text();
    else if (field === 6) kv.lease = String(reader.bigint());
    else reader.skip();
  }
  // Protobuf omits an empty value.
  if (asBytes && kv.value === '') kv.value = new Uint8Array(0);
  return kv;
}
