// Converts typed values, because etcd stores only bytes.

import { BLOB_ADVICE, isBlob } from './blobs.js';
import { toBytes, toText } from './bytes.js';

/** @import { Data, KeyValue, Watch } from '../index.js' */

/** @typedef {KeyValue<any, any>} Pair */
/** @typedef {import('../index.js').ValueType<any>} ValueType */

/**
 * With `bytes: true`, keys and values are bytes, also for `decode`.
 *
 * @param {string | Uint8Array} data
 */
const textOf = (data) => (ArrayBuffer.isView(data) ? toText(data) : data);

/** @type {ValueType} */
export const json = {
  encode(value) {
    if (isBlob(value)) throw new TypeError(`JSON has none of the contents. ${BLOB_ADVICE}`);
    const text = JSON.stringify(value);
    if (text === undefined) throw new TypeError(`JSON cannot encode the type ${typeof value}`);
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
    return value;
  },
};

/**
 * Converts the value in a pair to this type.
 *
 * @param {Pair} kv
 * @param {ValueType | undefined} as
 */
export function typed(kv, as) {
  if (!as) return kv;
  try {
    return { ...kv, value: as.decode(kv.value) };
  } catch (error) {
    const reason = error instanceof Error ? error.message : error;
    const isOwnType = as !== json && as !== number;
    const hint =
      isOwnType && typeof kv.value !== 'string' ? '; with bytes: true, decode gets bytes' : '';
    throw new TypeError(`the value of ${textOf(kv.key)} is of another type: ${reason}${hint}`, {
      cause: error,
    });
  }
}

/**
 * Converts the bytes of a value as the options specify, and throws if that would lose data. The
 * error has the original bytes, so that the caller can still recover them.
 *
 * @param {Data} key
 * @param {Uint8Array} bytes
 * @param {{ bytes?: boolean, as?: ValueType }} options
 */
export function exactValue(key, bytes, options) {
  const name = toText(toBytes(key));
  try {
    const value = options.bytes ? bytes : exactText(name, bytes);
    return typed(/** @type {Pair} */ ({ key: name, value }), options.as).value;
  } catch (error) {
    throw Object.assign(/** @type {TypeError} */ (error), { bytes });
  }
}

/** @param {string} key @param {Uint8Array} bytes */
function exactText(key, bytes) {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes);
  } catch (cause) {
    throw new TypeError(`the value of ${key} is not text in UTF-8: pass { bytes: true }`, {
      cause,
    });
  }
}

/**
 * Converts the values in an answer to this type.
 *
 * @template {{ kvs?: Pair[], prevKv?: Pair, prevKvs?: Pair[] }} Answer
 * @param {Answer} answer
 * @param {ValueType | undefined} as
 * @returns {Answer}
 */
export function typedAnswer(answer, as) {
  if (!as) return answer;
  const { kvs, prevKv, prevKvs } = answer;
  return {
    ...answer,
    ...(kvs && { kvs: kvs.map((kv) => typed(kv, as)) }),
    ...(prevKv && { prevKv: typed(prevKv, as) }),
    ...(prevKvs && { prevKvs: prevKvs.map((kv) => typed(kv, as)) }),
  };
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
        const { type } = event;
        const prevKv = event.prevKv && typed(event.prevKv, as);
        const { value } = type === 'put' ? typed(event, as) : { value: undefined };
        yield { ...event, value, ...(prevKv && { prevKv }) };
      }
    },
  };
}
