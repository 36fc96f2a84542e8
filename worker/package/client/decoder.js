// Decodes UTF-8 for as long as a page lives.

/**
 * Up to Safari 18.4, a `TextDecoder` throws once it has had 2 GiB in all:
 * https://bugs.webkit.org/show_bug.cgi?id=280593
 */
const RENEWAL_BYTES = 2 ** 30;

/**
 * Returns a function that turns bytes into text.
 *
 * @param {boolean} fatal whether it throws for bytes that are not UTF-8
 */
export function textDecoder(fatal) {
  /** @type {InstanceType<typeof TextDecoder>} */
  let decoder;
  let bytesLeft = -1;
  return (/** @type {Uint8Array} */ bytes) => {
    if ((bytesLeft -= bytes?.byteLength ?? 0) < 0) {
      // By default a decoder drops U+FEFF at the beginning of a text.
      decoder = new TextDecoder('utf-8', { fatal, ignoreBOM: true });
      bytesLeft = RENEWAL_BYTES;
    }
    return decoder.decode(bytes);
  };
}
