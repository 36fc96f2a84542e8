// From what a caller says to etcd's JSON, and back.

import { endOfPrefix, fromBase64, textFromBase64, toBase64 } from './bytes.js';
import { ttlField } from './ttl.js';

// The byte 0, as the end of a range: all keys from the first one on.
const ALL = new Uint8Array(1);

const ORDERS = { ascend: 'ASCEND', descend: 'DESCEND' };
const TARGETS = {
  key: 'KEY', version: 'VERSION', create: 'CREATE', modify: 'MOD', value: 'VALUE',
};
const RESULTS = { '=': 'EQUAL', '!=': 'NOT_EQUAL', '>': 'GREATER', '<': 'LESS' };

/** One of a few names, or an error that lists them. */
function oneOf(names, name, what) {
  if (name === undefined) return undefined;
  if (Object.hasOwn(names, name)) return names[name];
  const known = Object.keys(names).join(', ');
  throw new TypeError(`${what} is one of ${known}, and not ${JSON.stringify(name)}`);
}

/** A key, or the range that begins there. */
export function keys(key, { prefix, fromKey, rangeEnd } = {}) {
  // etcd has no empty key: all keys begin with the byte 0 or a later one.
  const range = { key: toBase64(key === '' && (prefix || fromKey) ? ALL : key) };
  if (prefix) range.range_end = toBase64(key === '' ? ALL : endOfPrefix(key));
  else if (fromKey) range.range_end = toBase64(ALL);
  else if (rangeEnd !== undefined) range.range_end = toBase64(rangeEnd);
  return range;
}

export const getRequest = (key, options = {}) => ({
  ...keys(key, options),
  limit: options.limit,
  revision: options.revision,
  serializable: options.serializable,
  keys_only: options.keysOnly,
  count_only: options.countOnly,
  sort_order: oneOf(ORDERS, options.order, 'order'),
  sort_target: oneOf(TARGETS, options.sortBy, 'sortBy'),
  min_mod_revision: options.minModRevision,
  max_mod_revision: options.maxModRevision,
  min_create_revision: options.minCreateRevision,
  max_create_revision: options.maxCreateRevision,
});

export const putRequest = (key, value, options = {}) => ({
  key: toBase64(key),
  value: value === undefined && options.ignoreValue
    ? undefined : toBase64(options.as ? options.as.encode(value) : value),
  lease: leaseOf(options.lease),
  prev_kv: options.prevKv,
  ignore_value: options.ignoreValue,
  ignore_lease: options.ignoreLease,
  ...ttlField(options),
});

export const deleteRequest = (key, options = {}) => ({
  ...keys(key, options),
  prev_kv: options.prevKv,
});

/** A lease, or its number. */
export const leaseOf = (lease) => (typeof lease === 'object' ? lease?.id : lease);

export const txnRequest = (txn) => {
  const unknown = Object.keys(txn).find((part) => !['if', 'then', 'else'].includes(part));
  if (unknown) throw new TypeError(`a transaction has if, then and else, and no ${unknown}`);
  return {
    compare: txn.if?.map(compare),
    success: txn.then?.map(operation),
    failure: txn.else?.map(operation),
  };
};

// What a comparison may be about, and the name of it in etcd's JSON.
const COMPARED = {
  value: ['VALUE', 'value', toBase64],
  version: ['VERSION', 'version', Number],
  createRevision: ['CREATE', 'create_revision', Number],
  modRevision: ['MOD', 'mod_revision', Number],
  lease: ['LEASE', 'lease', leaseOf],
};

function compare(condition) {
  const about = Object.keys(COMPARED).filter((name) => condition[name] !== undefined);
  if (about.length !== 1) {
    throw new TypeError(`a condition compares one of ${Object.keys(COMPARED).join(', ')}, and `
      + `${JSON.stringify(condition)} has ${about.length || 'none'} of them`);
  }
  const [target, field, encode] = COMPARED[about[0]];
  return {
    ...keys(condition.key, condition),
    result: oneOf(RESULTS, condition.is ?? '=', 'is'),
    target,
    [field]: encode(condition[about[0]]),
  };
}

const listed = (args) => (Array.isArray(args) ? args : [args]);

function operation(op) {
  const names = Object.keys(op);
  const [name] = names;
  if (names.length === 1) {
    if (name === 'put') return { request_put: putRequest(...op.put) };
    if (name === 'get') return { request_range: getRequest(...listed(op.get)) };
    if (name === 'delete') return { request_delete_range: deleteRequest(...listed(op.delete)) };
    if (name === 'txn') return { request_txn: txnRequest(op.txn) };
  }
  throw new TypeError('an operation of a transaction is { put: [key, value] }, { get: key }, '
    + `{ delete: key } or { txn: … }, and not ${JSON.stringify(op)}`);
}

/** A pair as callers see it. JSON leaves out what is 0 or empty. */
export function pair(kv, bytes) {
  const decode = bytes ? fromBase64 : textFromBase64;
  const shown = {
    key: decode(kv.key ?? ''),
    value: decode(kv.value ?? ''),
    createRevision: Number(kv.create_revision ?? 0),
    modRevision: Number(kv.mod_revision ?? 0),
    version: Number(kv.version ?? 0),
  };
  // More than a number of JavaScript can hold.
  if (kv.lease && kv.lease !== '0') shown.lease = kv.lease;
  return shown;
}

const revisionOf = (response) => Number(response.header?.revision ?? 0);
const before = (kv, bytes) => (kv ? { prevKv: pair(kv, bytes) } : {});

export const getResponse = (response, bytes) => ({
  revision: revisionOf(response),
  kvs: (response.kvs ?? []).map((kv) => pair(kv, bytes)),
  count: Number(response.count ?? 0),
  more: response.more ?? false,
});

export const putResponse = (response, bytes) => ({
  revision: revisionOf(response),
  ...before(response.prev_kv, bytes),
});

export const deleteResponse = (response, bytes) => ({
  revision: revisionOf(response),
  deleted: Number(response.deleted ?? 0),
  prevKvs: (response.prev_kvs ?? []).map((kv) => pair(kv, bytes)),
});

export const txnResponse = (response, bytes) => ({
  revision: revisionOf(response),
  succeeded: response.succeeded ?? false,
  responses: (response.responses ?? []).map((one) => {
    if (one.response_put) return putResponse(one.response_put, bytes);
    if (one.response_range) return getResponse(one.response_range, bytes);
    if (one.response_delete_range) return deleteResponse(one.response_delete_range, bytes);
    return txnResponse(one.response_txn ?? {}, bytes);
  }),
});

export const eventOf = (event, bytes) => ({
  type: event.type === 'DELETE' ? 'delete' : 'put',
  ...pair(event.kv, bytes),
  ...before(event.prev_kv, bytes),
});

export { revisionOf };
