// Encodes the calls of etcd's KV service as protobuf, for members in this process.
//
// Only arguments of the usual types are encoded. For all others each function returns undefined, and
// the call goes as JSON (messages.js). So there is one place that converts or refuses odd arguments.

import { endOfPrefix, toBytes } from './bytes.js';
import { Writer } from './wire.js';

/** @typedef {import('./way.js').Encoded} Encoded */

/** The byte 0: the first of all keys, or the end of a range that has none. */
const ALL = new Uint8Array(1);
const INT64_MAX = 2n ** 63n - 1n;
/** The deepest nesting of transactions that is encoded here. */
const DEPTH_MAX = 8;

// The values of etcd's enumerations, and the fields of its oneofs, in the order of their numbers.
const ORDERS = [undefined, 'ascend', 'descend'];
const SORT_TARGETS = ['key', 'version', 'create', 'modify', 'value'];
const RESULTS = ['=', '>', '<', '!='];
const COMPARE_TARGETS = ['version', 'createRevision', 'modRevision', 'value', 'lease'];
const OPERATIONS = [undefined, 'get', 'put', 'delete', 'txn'];
const TXN_PARTS = ['if', 'then', 'else'];

const PATHS = {
  get: '/etcdserverpb.KV/Range',
  put: '/etcdserverpb.KV/Put',
  delete: '/etcdserverpb.KV/DeleteRange',
  txn: '/etcdserverpb.KV/Txn',
};

/**
 * Encodes a call from the arguments of the client's method with this name.
 *
 * @param {keyof typeof PATHS} name
 * @param {unknown[]} args
 * @returns {Encoded | undefined}
 */
export function encode(name, args) {
  // A caller's encoder must run only once. So in a transaction, encoders wait for a second pass, when
  // all arguments are known to be usual.
  for (let runsEncoders = name !== 'txn'; ; runsEncoders = true) {
    const writer = new RequestWriter(runsEncoders);
    const isUsual = name === 'txn' ? txn(writer, args[0], 1) : simple(writer, name, args);
    const message = writer.finish();
    if (!isUsual) return undefined;
    if (!writer.lacksValues) return { path: PATHS[name], message };
  }
}

class RequestWriter extends Writer {
  #runsEncoders;
  lacksValues = false;

  /** @param {boolean} runsEncoders */
  constructor(runsEncoders) {
    super();
    this.#runsEncoders = runsEncoders;
  }

  /** @param {number} field @param {import('../index.js').ValueType<unknown>} type @param {unknown} value */
  typed(field, type, value) {
    if (this.#runsEncoders) {
      const encoded = type.encode(value);
      this.bytes(field, typeof encoded === 'string' ? encoded : toBytes(encoded));
    } else {
      this.lacksValues = true;
    }
  }
}

// Each of the following functions writes fields, and returns whether its arguments were usual.

/** @param {RequestWriter} writer @param {string} name @param {any[]} args */
function simple(writer, name, args) {
  const given = args[name === 'put' ? 2 : 1];
  const options = given === undefined ? {} : given;
  if (!isObject(options)) return false;
  if (name === 'put') return put(writer, args[0], args[1], options);
  if (name === 'get') return get(writer, args[0], options);
  return range(writer, 1, 2, args[0], options) && flag(writer, 3, options.prevKv);
}

/** @param {RequestWriter} writer @param {unknown} key @param {unknown} value @param {any} options */
function put(writer, key, value, options) {
  const isUsual =
    options.ttl === undefined &&
    data(writer, 1, key) &&
    lease(writer, 3, options.lease) &&
    flag(writer, 4, options.prevKv) &&
    flag(writer, 5, options.ignoreValue) &&
    flag(writer, 6, options.ignoreLease);
  if (!isUsual || (value === undefined && options.ignoreValue)) return isUsual;
  if (!options.as) return data(writer, 2, value);
  writer.typed(2, options.as, value);
  return true;
}

/** @param {RequestWriter} writer @param {unknown} key @param {any} options */
const get = (writer, key, options) =>
  range(writer, 1, 2, key, options) &&
  integer(writer, 3, options.limit) &&
  integer(writer, 4, options.revision) &&
  choice(writer, 5, ORDERS, options.order) &&
  choice(writer, 6, SORT_TARGETS, options.sortBy) &&
  flag(writer, 7, options.serializable) &&
  flag(writer, 8, options.keysOnly) &&
  flag(writer, 9, options.countOnly) &&
  integer(writer, 10, options.minModRevision) &&
  integer(writer, 11, options.maxModRevision) &&
  integer(writer, 12, options.minCreateRevision) &&
  integer(writer, 13, options.maxCreateRevision);

/** @param {RequestWriter} writer @param {any} parts @param {number} depth @returns {boolean} */
function txn(writer, parts, depth) {
  if (!isObject(parts) || depth > DEPTH_MAX) return false;
  if (!Object.keys(parts).every((name) => TXN_PARTS.includes(name))) return false;
  return TXN_PARTS.every((name, index) => {
    const items = parts[name] ?? [];
    if (!Array.isArray(items)) return false;
    for (const item of items) {
      if (!isObject(item)) return false;
      const start = writer.open(index + 1);
      if (!(name === 'if' ? compare(writer, item) : operation(writer, item, depth))) return false;
      writer.close(start);
    }
    return true;
  });
}

/** @param {RequestWriter} writer @param {any} condition */
function compare(writer, condition) {
  const [target, other] = COMPARE_TARGETS.filter((name) => condition[name] !== undefined);
  if (target === undefined || other !== undefined) return false;
  const write = target === 'value' ? data : target === 'lease' ? lease : integer;
  return (
    choice(writer, 1, RESULTS, condition.is) &&
    choice(writer, 2, COMPARE_TARGETS, target) &&
    range(writer, 3, 64, condition.key, condition) &&
    write(writer, 4 + COMPARE_TARGETS.indexOf(target), condition[target])
  );
}

/** @param {RequestWriter} writer @param {any} item @param {number} depth */
function operation(writer, item, depth) {
  const names = Object.keys(item);
  const name = names[0];
  const field = OPERATIONS.indexOf(name);
  if (names.length !== 1 || field < 1) return false;
  const args = item[name];
  const start = writer.open(field);
  const isUsual =
    name === 'txn'
      ? txn(writer, args, depth + 1)
      : Array.isArray(args)
        ? simple(writer, name, args)
        : name !== 'put' && simple(writer, name, [args]);
  writer.close(start);
  return isUsual;
}

/**
 * @param {RequestWriter} writer
 * @param {number} keyField
 * @param {number} endField
 * @param {any} key
 * @param {any} options
 */
function range(writer, keyField, endField, key, { prefix, fromKey, rangeEnd }) {
  const isAll = key === '' && (prefix || fromKey);
  if (!data(writer, keyField, isAll ? ALL : key)) return false;
  if (prefix) return data(writer, endField, isAll ? ALL : endOfPrefix(key));
  if (fromKey) return data(writer, endField, ALL);
  return rangeEnd === undefined || data(writer, endField, rangeEnd);
}

/** @param {RequestWriter} writer @param {number} field @param {unknown} value */
function data(writer, field, value) {
  if (typeof value !== 'string' && !(value instanceof Uint8Array)) return false;
  writer.bytes(field, value);
  return true;
}

/** @param {RequestWriter} writer @param {number} field @param {any} value */
function integer(writer, field, value) {
  if (!Number.isSafeInteger(value) || value < 0) return value === undefined;
  writer.integer(field, value);
  return true;
}

/** @param {RequestWriter} writer @param {number} field @param {unknown} value */
function flag(writer, field, value) {
  if (value === true) writer.integer(field, 1);
  return value === undefined || typeof value === 'boolean';
}

/** @param {RequestWriter} writer @param {number} field @param {unknown[]} names @param {unknown} name */
const choice = (writer, field, names, name) =>
  name === undefined || integer(writer, field, names.indexOf(name));

/** @param {RequestWriter} writer @param {number} field @param {any} value a lease, or its ID */
function lease(writer, field, value) {
  if (value === undefined) return true;
  const id = isObject(value) ? value.id : value;
  if (typeof id !== 'string') return id !== undefined && integer(writer, field, id);
  if (!/^\d{1,19}$/.test(id) || BigInt(id) > INT64_MAX) return false;
  writer.bigint(field, BigInt(id));
  return true;
}

/** @param {unknown} value @returns {value is Record<string, any>} */
const isObject = (value) => typeof value === 'object' && value !== null;
