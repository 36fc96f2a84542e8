// Turns the bytes of a key or a value into text. Every read passes through here, because text that
// came back with U+FFFD in place of its bytes would be damaged as soon as the caller writes it again.

import { toText } from './bytes.js';
import { textDecoder } from './decoder.js';

/** Throws if the bytes are not text. */
export const strictText = textDecoder(true);

/**
 * Throws if the bytes are not text. The error has them in `bytes`, so that nothing is lost.
 *
 * @param {string} key for the message
 * @param {Uint8Array} bytes
 * @param {string} field what the bytes are: the `key` itself, or a value of it
 */
export function exactText(key, bytes, field = 'value') {
  try {
    return strictText(bytes);
  } catch (cause) {
    const subject = field === 'key' ? 'the key' : 'the value of';
    const message = `${subject} ${key} is not text in UTF-8: pass { bytes: true }`;
    throw Object.assign(new TypeError(message, { cause }), { bytes: new Uint8Array(bytes) });
  }
}

/**
 * Sets a field of a pair to the text of these bytes. If they are no text, reading the field throws,
 * so that the other fields and the neighbours of the pair stay readable.
 *
 * @template {{ key: any }} Pair
 * @param {Pair} pair
 * @param {Uint8Array} bytes
 * @returns {Pair}
 */
export function withText(pair, bytes, field = 'value') {
  try {
    Object(pair)[field] = strictText(bytes);
  } catch {
    // The bytes may be part of a message whose buffer is used again.
    const copy = new Uint8Array(bytes);
    Object.defineProperty(pair, field, {
      get: () => exactText(field === 'key' ? toText(copy) : nameOf(pair), copy, field),
      enumerable: true,
      configurable: true,
    });
  }
  return pair;
}

/**
 * The key of a pair for a message, also if it is not text.
 *
 * @param {{ key: any }} pair
 * @returns {string}
 */
export function nameOf(pair) {
  try {
    return typeof pair.key === 'string' ? pair.key : toText(pair.key);
  } catch (error) {
    return toText(Object(error).bytes);
  }
}

/**
 * Whether reading this field of a pair throws.
 *
 * @param {object} pair
 */
export const lacksText = (pair, field = 'value') =>
  Boolean(Object.getOwnPropertyDescriptor(pair, field)?.get);
