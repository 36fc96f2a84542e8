// Keys within the client. A `Key` is a string with one character for each byte, so that keys are
// joined, compared and looked up as strings, and an ASCII text needs no conversion.

import { endOfPrefix, toBytes } from './bytes.js';
import { checkRange } from './options.js';

/** @import { Data, KeysOptions } from '../index.js' */

/**
 * @typedef {string} Key
 * @typedef {{ key: Key, range_end?: Key }} Range one key if it has no end
 */

/** The first of all keys. As the end of a range, it means that the range has none. */
const ZERO = '\0';
const NOT_ASCII = /[\u0080-\uffff]/;
/**
 * The number of bytes converted at once. Each is an argument of `fromCharCode`, and engines limit
 * the number of arguments.
 */
const CHUNK_BYTES = 8192;

/** @param {Data} data @returns {Key} */
export function keyOf(data) {
  if (typeof data === 'string' && !NOT_ASCII.test(data)) return data;
  const bytes = toBytes(data);
  let key = '';
  for (let at = 0; at < bytes.length; at += CHUNK_BYTES) {
    const chunk = bytes.length > CHUNK_BYTES ? bytes.subarray(at, at + CHUNK_BYTES) : bytes;
    key += Reflect.apply(String.fromCharCode, undefined, chunk);
  }
  return key;
}

/** @param {Key} key */
export function bytesOfKey(key) {
  const bytes = new Uint8Array(key.length);
  for (let at = 0; at < key.length; at += 1) bytes[at] = key.charCodeAt(at);
  return bytes;
}

/**
 * Decodes a key of etcd's JSON, in standard or URL-safe base64. Returns an empty key if it is
 * invalid.
 *
 * @param {any} text
 */
export function keyFromBase64(text) {
  try {
    return atob(text.replaceAll('-', '+').replaceAll('_', '/'));
  } catch {
    return '';
  }
}

/** @param {Key} prefix */
const endOf = (prefix) => keyOf(endOfPrefix(bytesOfKey(prefix)));

/**
 * Adds the namespace to a key. An empty key stays empty, so that etcd refuses it.
 *
 * @param {Key} namespace
 * @param {Key} key
 */
export const prefixed = (namespace, key) => key && namespace + key;

/** @param {Key} namespace @param {Key} end */
export const prefixedEnd = (namespace, end) =>
  end === ZERO ? endOf(namespace) : prefixed(namespace, end);

/**
 * The full keys that a call selects.
 *
 * @param {Key} namespace
 * @param {Data} data
 * @param {KeysOptions} options
 * @returns {Range}
 */
export function rangeOf(namespace, data, options) {
  checkRange(options);
  const { prefix, fromKey, rangeEnd } = options;
  const key = keyOf(data);
  let end;
  if (prefix || fromKey) end = prefix ? endOf(key) : ZERO;
  else if (rangeEnd !== undefined) end = keyOf(rangeEnd);
  return {
    key: prefixed(namespace, data === '' && (prefix || fromKey) ? ZERO : key),
    range_end: end && prefixedEnd(namespace, end),
  };
}

/** @param {Range} range @param {Key} other */
export const contains = ({ key, range_end: end }, other) =>
  end ? key <= other && (other < end || end === ZERO) : key === other;

/** @param {Range} one @param {Range} other */
export const overlap = (one, other) => contains(one, other.key) || contains(other, one.key);
