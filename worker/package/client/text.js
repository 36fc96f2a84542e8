// Turns the bytes of a value into text. Every read passes through here, because a value that came
// back with U+FFFD in place of its bytes would be damaged as soon as the caller writes it again.

// By default a decoder drops U+FEFF at the beginning of a text.
const decoder = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/**
 * Throws if the bytes are not text.
 *
 * @param {Uint8Array} bytes
 */
export const strictText = (bytes) => decoder.decode(bytes);

/**
 * Throws if the value is not text. The error has it in `bytes`, so that nothing is lost.
 *
 * @param {string} key
 * @param {Uint8Array} bytes
 */
export function exactText(key, bytes) {
  try {
    return strictText(bytes);
  } catch (cause) {
    const message = `the value of ${key} is not text in UTF-8: pass { bytes: true }`;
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
      get: () => exactText(pair.key, copy),
      enumerable: true,
      configurable: true,
    });
  }
  return pair;
}

/**
 * Whether reading the value of a pair throws.
 *
 * @param {object} pair
 */
export const lacksText = (pair) => Boolean(Object.getOwnPropertyDescriptor(pair, 'value')?.get);
