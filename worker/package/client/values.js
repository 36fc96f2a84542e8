// Converts typed values, because etcd stores only bytes.

import { BLOB_ADVICE, isBlob } from './blobs.js';
import { toBytes, toText } from './bytes.js';
import { tagOf } from './option-types.js';
import { exactText, lacksText, nameOf, strictText } from './text.js';

/** @import { Data, KeyValue, Watch } from '../index.js' */

/** @typedef {KeyValue<any, any>} Pair */
/** @typedef {import('../index.js').ValueType<any>} ValueType */

/**
 * With `bytes: true`, keys and values are bytes, also for `decode`.
 *
 * @param {string | Uint8Array} data
 */
const textOf = (data) => (ArrayBuffer.isView(data) ? strictText(data) : data);

/**
 * Throws for a number that `JSON.stringify` would change, or an object whose contents it would drop,
 * at any depth. A replacer would take several times as long as the encoding.
 *
 * @param {any} value
 * @param {string | number} field
 */
function refuseLosses(value, field) {
  if (typeof value === 'object' && typeof value?.toJSON === 'function') {
    // The text of a date is slow to make.
    if (value.toJSON === Date.prototype.toJSON) return;
    value = value.toJSON(`${field}`);
  }
  if (Array.isArray(value)) value.forEach(refuseLosses);
  else if (typeof value === 'object' && value) {
    if (value.constructor !== Object || value.then || Symbol.iterator in value)
      refuseLoss(value, field);
    for (const key of Object.keys(value)) refuseLosses(value[key], key);
  } else if (typeof value === 'number' && !Number.isFinite(value)) refuseLoss(value, field);
}

/** @param {any} value an object, or a number that is not finite @param {string | number} field */
function refuseLoss(value, field) {
  const [tag, place] = [tagOf(value), `${field}` && ` in the field ${JSON.stringify(`${field}`)}`];
  if (typeof value === 'number')
    throw new TypeError(`JSON cannot encode ${value}${place}: give null or a text`);
  if (isBlob(value)) throw new TypeError(`JSON has none of the contents${place}. ${BLOB_ADVICE}`);
  if (typeof value.then === 'function')
    throw new TypeError(`JSON cannot encode the promise${place}: await it`);
  const hasContents = Symbol.iterator in value || !/^(Object|Number|Boolean)$/.test(tag);
  // Other objects with fields, such as errors and iterables of an application, may have all in those.
  const isLost = /^(Weak)?(Map|Set)$/.test(tag) || Object.keys(value).length === 0;
  if (hasContents && isLost && !ArrayBuffer.isView(value))
    throw new TypeError(
      `JSON cannot encode the ${tag}${place}: make it an array or a plain object`,
    );
}

/** @type {ValueType} */
export const json = {
  encode(value) {
    const text = JSON.stringify(value);
    if (text === undefined) throw new TypeError(`JSON cannot encode the type ${typeof value}`);
    // All that JSON loses is written as an object or as `null`.
    if (/{|null/.test(text)) refuseLosses(value, '');
    return text;
  },
  // Some editors begin a file of JSON with a byte order mark.
  decode: (data) => JSON.parse(textOf(data).replace(/^\uFEFF/, '')),
};

/** @type {import('../index.js').ValueType<number>} */
export const number = {
  encode(value) {
    if (!Number.isFinite(value)) throw new TypeError(`${JSON.stringify(value)} is not a number`);
    return String(value);
  },
  decode(data) {
    const text = textOf(data);
    const value = Number(text);
    if (text.trim() === '' || Number.isNaN(value)) {
      throw new TypeError(`${JSON.stringify(text)} is not a number`);
    }
    // `encode` writes the shortest digits that give the same number, which need not be exact.
    const digits = text.trim();
    const isLarge = Math.abs(value) > Number.MAX_SAFE_INTEGER && digits !== `${value}`;
    if (
      isLarge &&
      /^[+-]?\d+$/.test(digits) &&
      (!isFinite(value) || BigInt(digits) !== BigInt(value))
    )
      throw new TypeError(`a number would round ${digits}: read it as text, for BigInt`);
    return value;
  },
};

/**
 * Converts the value in a pair to this type, in place. The error has the value in `bytes`, so that
 * the caller can still recover it.
 *
 * @param {Pair} kv
 * @param {ValueType | undefined} as
 */
export function typed(kv, as) {
  if (as && !lacksText(kv)) kv.value = decoded(kv, as);
  return kv;
}

/** @param {Pick<Pair, 'key' | 'value'>} kv @param {ValueType} as */
function decoded(kv, as) {
  const { value } = kv;
  try {
    return as.decode(value);
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : cause;
    const isOwnType = as !== json && as !== number;
    const hint =
      isOwnType && typeof value !== 'string' ? '; with bytes: true, decode gets bytes' : '';
    const message = `the value of ${nameOf(kv)} is of another type: ${reason}${hint}`;
    throw Object.assign(new TypeError(message, { cause }), { bytes: toBytes(value) });
  }
}

/**
 * Converts the bytes of a value as the options specify, and throws if that would lose data.
 *
 * @param {Data} key
 * @param {Uint8Array} bytes
 * @param {{ bytes?: boolean, as?: ValueType }} options
 */
export function exactValue(key, bytes, { bytes: asBytes, as }) {
  const name = typeof key === 'string' ? key : toText(toBytes(key));
  const value = asBytes ? bytes : exactText(name, bytes);
  return as ? decoded({ key: name, value }, as) : value;
}

/**
 * Converts the values in an answer to this type. A write has been applied even if that fails, and
 * its answer may have the only copy of many values. So the error has that answer in `response`.
 *
 * @template {{ kvs?: Pair[], prevKv?: Pair, prevKvs?: Pair[] }} Answer
 * @param {Answer} answer
 * @param {ValueType | undefined} as
 * @returns {Answer}
 */
export function typedAnswer(answer, as) {
  if (!as) return answer;
  const { kvs, prevKv, prevKvs } = answer;
  const pairs = (kvs ?? prevKvs ?? (prevKv ? [prevKv] : [])).filter((kv) => !lacksText(kv));
  try {
    const values = pairs.map((kv) => decoded(kv, as));
    pairs.forEach((kv, index) => (kv.value = values[index]));
  } catch (error) {
    throw kvs ? error : Object.assign(/** @type {TypeError} */ (error), { response: answer });
  }
  return answer;
}

/**
 * Converts the values in the events of a watch to this type. Delete events have no value.
 *
 * @param {Watch<any>} watch
 * @param {ValueType | undefined} as
 */
export function typedWatch(watch, as) {
  if (!as) return watch;
  return {
    ready: watch.ready,
    close: () => watch.close(),
    async *[Symbol.asyncIterator]() {
      for await (const event of watch) {
        if (event.prevKv) typed(event.prevKv, as);
        yield event.type === 'put' ? typed(event, as) : Object.assign(event, { value: undefined });
      }
    },
  };
}
