// Texts and bytes in etcd's JSON, which has both in base64.

import { BLOB_ADVICE, isBlob } from './blobs.js';
import { textDecoder } from './decoder.js';
import { wellFormed } from './well-formed.js';

const encoder = new TextEncoder();
// As many bytes become a text at once: more would be too many arguments.
const PIECE_BYTES = 32 * 1024;

/** The bytes of a text, or bytes as they are. */
export function toBytes(value) {
  if (typeof value === 'string') return encoder.encode(wellFormed(value));
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }
  if (isBlob(value)) throw new TypeError(BLOB_ADVICE);
  throw new TypeError(`a key or a value is a text, or bytes, and this is ${describe(value)}; `
    + 'JSON.stringify makes a text of anything');
}

const describe = (value) => (value === null ? 'null' : `of type ${typeof value}`);

export function toBase64(value) {
  const bytes = toBytes(value);
  // For a bare `Buffer`, Parcel demands a polyfill: https://parceljs.org/features/node-emulation/
  if (globalThis.Buffer) {
    return globalThis.Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString('base64');
  }
  if (bytes.toBase64) return bytes.toBase64();
  let binary = '';
  for (let at = 0; at < bytes.length; at += PIECE_BYTES) {
    binary += String.fromCharCode(...bytes.subarray(at, at + PIECE_BYTES));
  }
  return btoa(binary);
}

export function fromBase64(text) {
  if (globalThis.Buffer) return new Uint8Array(globalThis.Buffer.from(text, 'base64'));
  if (Uint8Array.fromBase64) return Uint8Array.fromBase64(text);
  return Uint8Array.from(atob(text), (byte) => byte.charCodeAt(0));
}

/** Bytes as a text; what is no UTF-8 in them becomes U+FFFD. */
export const toText = textDecoder(false);

/** A text in base64 as a text. */
export const textFromBase64 = (text) => toText(fromBase64(text));

/** The first key behind all that begin with this one. */
export function endOfPrefix(prefix) {
  const end = toBytes(prefix).slice();
  for (let last = end.length - 1; last >= 0; last -= 1) {
    if (end[last] < 0xff) {
      end[last] += 1;
      return end.subarray(0, last + 1);
    }
  }
  // All keys from there on.
  return new Uint8Array(1);
}

/** The order of keys: below 0 if `a` is first, and 0 if both are equal. */
export function compare(a, b) {
  const length = Math.min(a.length, b.length);
  for (let index = 0; index < length; index += 1) {
    if (a[index] !== b[index]) return a[index] - b[index];
  }
  return a.length - b.length;
}
