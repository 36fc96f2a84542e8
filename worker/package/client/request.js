// The internal form of a key-value request. It has the fields of etcd's JSON, but keys are full
// keys as in keys.js, and values are text or bytes. It shares no mutable data with the caller, so
// it can be queued safely. encode.js encodes it.

import { toBytes } from './bytes.js';
import { keyOf, prefixed, rangeOf } from './keys.js';
import { checkDepth } from './nesting.js';
import { checkOptions } from './options.js';
import { ttlField } from './ttl.js';
import { wellFormed } from './well-formed.js';

/** @import { Data, DeleteOptions, GetOptions, PutOptions, Txn, ValueType } from '../index.js' */
/** @import { Key } from './keys.js' */

/**
 * @typedef {'get' | 'put' | 'delete' | 'txn'} Method
 * @typedef {Record<string, any>} Request
 */

const ORDERS = { ascend: 'ASCEND', descend: 'DESCEND' };
const TARGETS = { key: 'KEY', version: 'VERSION', create: 'CREATE', modify: 'MOD', value: 'VALUE' };
const RESULTS = { '=': 'EQUAL', '!=': 'NOT_EQUAL', '>': 'GREATER', '<': 'LESS' };
/** @type {Record<string, [target: string, field: string, convert: (given: any) => unknown]>} */
const COMPARED = {
  value: ['VALUE', 'value', valueOf],
  version: ['VERSION', 'version', Number],
  createRevision: ['CREATE', 'create_revision', Number],
  modRevision: ['MOD', 'mod_revision', Number],
  lease: ['LEASE', 'lease', leaseOf],
};

/**
 * The number of arguments of each operation. The last one is its options.
 *
 * @type {Record<string, number>}
 */
const ARGUMENTS = { put: 3, get: 2, delete: 2, txn: 1 };

/** @param {Key} namespace @param {Data} data @param {GetOptions} [options] */
export function getRequest(namespace, data, options = {}) {
  const { key, range_end } = rangeOf(namespace, data, options);
  return {
    key,
    range_end,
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
  };
}

/**
 * @param {Key} namespace
 * @param {Data} data
 * @param {any} value
 * @param {PutOptions & { as?: ValueType<any> }} [options]
 */
export function putRequest(namespace, data, value, options = {}) {
  const hasValue = value !== undefined || !options.ignoreValue;
  return {
    key: prefixed(namespace, keyOf(data)),
    value: hasValue ? valueOf(options.as ? options.as.encode(value) : value) : undefined,
    lease: leaseOf(options.lease),
    prev_kv: options.prevKv,
    ignore_value: options.ignoreValue,
    ignore_lease: options.ignoreLease,
    ttl: ttlField(options).ttl,
  };
}

/**
 * @param {Key} namespace
 * @param {Data} data
 * @param {DeleteOptions} [options]
 */
export function deleteRequest(namespace, data, options = {}) {
  const { key, range_end } = rangeOf(namespace, data, options);
  return { key, range_end, prev_kv: options.prevKv };
}

/** @param {Key} namespace @param {Txn} given @returns {Request} */
export function txnRequest(namespace, given, depth = 1) {
  checkDepth(depth);
  const txn = checkOptions('a transaction', given);
  return {
    compare: txn.if?.map((condition) => compare(namespace, condition)),
    success: txn.then?.map((op) => operation(namespace, op, depth)),
    failure: txn.else?.map((op) => operation(namespace, op, depth)),
  };
}

/** @param {Key} namespace @param {any} given */
function compare(namespace, given) {
  const condition = checkOptions('a condition', given);
  const about = Object.keys(COMPARED).filter((name) => condition[name] !== undefined);
  if (about.length !== 1) {
    throw new TypeError(
      `a condition compares one of ${Object.keys(COMPARED).join(', ')}, and ` +
        `${JSON.stringify(condition)} has ${about.length || 'none'} of them`,
    );
  }
  const [target, field, convert] = COMPARED[about[0]];
  const { key, range_end } = rangeOf(namespace, condition.key, condition);
  const result = oneOf(RESULTS, condition.is ?? '=', 'is');
  return { key, range_end, result, target, [field]: convert(condition[about[0]]) };
}

/** @param {Key} namespace @param {any} op @param {number} depth that of its transaction */
function operation(namespace, op, depth) {
  const [name, another] = Object.keys(op ?? {}).filter((field) => op[field] !== undefined);
  const args = [op?.[name]].flat();
  if (another === undefined && args.length <= ARGUMENTS[name]) {
    if (name === 'txn') return { request_txn: txnRequest(namespace, op.txn, depth + 1) };
    const { [ARGUMENTS[name] - 1]: given = {} } = args;
    const [[key, value], options] = [args, checkOptions(`a ${name} in a transaction`, given)];
    if (name === 'put') return { request_put: putRequest(namespace, key, value, options) };
    if (name === 'get') return { request_range: getRequest(namespace, key, options) };
    return { request_delete_range: deleteRequest(namespace, key, options) };
  }
  throw new TypeError(
    'an operation of a transaction is { put: [key, value] }, { get: key }, ' +
      `{ delete: key } or { txn: … }, and not ${JSON.stringify(op)}`,
  );
}

/** @param {Data} data */
function valueOf(data) {
  return typeof data === 'string' ? wellFormed(data) : toBytes(data).slice();
}

/** @param {any} lease a lease, or its ID */
function leaseOf(lease) {
  return typeof lease === 'object' ? lease?.id : lease;
}

/** @param {Record<string, string>} names @param {string | undefined} name @param {string} option */
function oneOf(names, name, option) {
  if (name === undefined) return undefined;
  if (Object.hasOwn(names, name)) return names[name];
  const known = Object.keys(names).join(', ');
  throw new TypeError(`${option} is one of ${known}, and not ${JSON.stringify(name)}`);
}
