// Fast protobuf encoding and decoding, without an object for each field. It trusts its input. For
// untrusted messages, which need no such speed, use protobuf.js.

import { toBytes } from './bytes.js';

/** @import { Key } from './keys.js' */

const [VARINT, FIXED_64, LENGTH_DELIMITED] = [0, 1, 2];
/**
 * The size of the buffer that messages share. Allocating one for each message would take longer
 * than encoding it.
 */
const POOL_BYTES = 16 * 1024;
/** The longest tag with the longest varint. */
const HEAD_BYTES = 12;
/** The most bytes of UTF-8 for one UTF-16 code unit. */
const UTF8_FACTOR = 3;
/** Up to this length, a loop copies ASCII faster than the platform's encoder. */
const SHORT_TEXT = 32;
/** Extra space after a large value, so that the fields after it do not cause another copy. */
const SPARE_BYTES = 256;

const encoder = new TextEncoder();

/** The shared buffer, and the offset of its free part. */
let [pool, poolOffset] = [new Uint8Array(0), 0];

/** Writes one message, which must be finished before the next one begins. */
export class Writer {
  #buffer = pool;
  /** The offset of the message in the buffer. It changes when the message moves to a larger one. */
  #base = poolOffset;
  #end = poolOffset;

  /**
   * @param {number} field
   * @param {number} value a safe integer, not negative
   */
  integer(field, value) {
    this.#tag(field, VARINT);
    this.#end = this.#varint(this.#end, value);
  }

  /**
   * @param {number} field
   * @param {bigint} value not negative
   */
  bigint(field, value) {
    this.#tag(field, VARINT);
    let rest = value;
    for (; rest >= 0x80n; rest >>= 7n) this.#buffer[this.#end++] = Number(rest & 0x7fn) | 0x80;
    this.#buffer[this.#end++] = Number(rest);
  }

  /** @param {number} field @param {string | Uint8Array} value */
  bytes(field, value) {
    const start = this.open(field);
    if (typeof value === 'string' && UTF8_FACTOR * value.length <= POOL_BYTES) {
      this.#text(value);
    } else {
      const bytes = typeof value === 'string' ? toBytes(value) : value;
      this.#reserve(bytes.length);
      this.#buffer.set(bytes, this.#end);
      this.#end += bytes.length;
    }
    this.close(start);
  }

  /** @param {number} field @param {Key} key */
  key(field, key) {
    const start = this.open(field);
    this.#reserve(key.length);
    for (let at = 0; at < key.length; at += 1) this.#buffer[this.#end++] = key.charCodeAt(at);
    this.close(start);
  }

  /**
   * Begins a field with a length, and returns the argument for `close`.
   *
   * @param {number} field
   */
  open(field) {
    this.#tag(field, LENGTH_DELIMITED);
    this.#end += 1;
    return this.#end - this.#base;
  }

  /**
   * Ends a field that `open` began. Its contents are moved if its length needs more than one byte.
   *
   * @param {number} start
   */
  close(start) {
    const length = this.#end - this.#base - start;
    const more = length < 0x80 ? 0 : Math.floor((31 - Math.clz32(length)) / 7);
    this.#reserve(more);
    const at = this.#base + start;
    if (more > 0) this.#buffer.copyWithin(at + more, at, this.#end);
    this.#end += more;
    this.#varint(at - 1, length);
  }

  /**
   * Returns the message, whose buffer may hold others too. The writer must not be used after this.
   */
  finish() {
    if (this.#buffer.length === POOL_BYTES) {
      pool = this.#buffer;
      poolOffset = this.#end;
    }
    return this.#buffer.subarray(this.#base, this.#end);
  }

  /** @param {string} text */
  #text(text) {
    this.#reserve(UTF8_FACTOR * text.length);
    const buffer = this.#buffer;
    const short = text.length <= SHORT_TEXT ? text.length : 0;
    let count = 0;
    for (; count < short && text.charCodeAt(count) < 0x80; count += 1)
      buffer[this.#end + count] = text.charCodeAt(count);
    if (count < text.length) count = encoder.encodeInto(text, buffer.subarray(this.#end)).written;
    this.#end += count;
  }

  /** @param {number} field @param {number} type */
  #tag(field, type) {
    this.#reserve(HEAD_BYTES);
    this.#end = this.#varint(this.#end, field * 8 + type);
  }

  /**
   * Returns the offset after the varint.
   *
   * @param {number} offset
   * @param {number} value
   */
  #varint(offset, value) {
    let at = offset;
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) this.#buffer[at++] = (rest & 0x7f) | 0x80;
    this.#buffer[at] = rest;
    return at + 1;
  }

  /** @param {number} count */
  #reserve(count) {
    if (this.#end + count <= this.#buffer.length) return;
    const written = this.#buffer.subarray(this.#base, this.#end);
    this.#buffer = new Uint8Array(Math.max(POOL_BYTES, 2 * written.length + count + SPARE_BYTES));
    this.#buffer.set(written);
    this.#base = 0;
    this.#end = written.length;
  }
}

/** Reads a valid message. After `next`, exactly one other method must take the field's value. */
export class Reader {
  #message;
  #offset = 0;
  #type = VARINT;

  /** @param {Uint8Array} message */
  constructor(message) {
    this.#message = message;
  }

  /**
   * The number of the next field, or 0 at `end`.
   *
   * @param {number} end
   */
  next(end) {
    if (this.#offset >= end) return 0;
    const tag = this.integer();
    this.#type = tag & 7;
    return tag >>> 3;
  }

  /** Reads a varint, rounded as `Number` rounds. */
  integer() {
    let byte = 0x80;
    let low = 0;
    let high = 0;
    for (let shift = 0; shift < 28 && byte >= 0x80; shift += 7) {
      byte = this.#message[this.#offset++];
      low |= (byte & 0x7f) << shift;
    }
    for (let scale = 2 ** 28; byte >= 0x80; scale *= 0x80) {
      byte = this.#message[this.#offset++];
      high += (byte & 0x7f) * scale;
    }
    return high + low;
  }

  /** Reads an int64. */
  bigint() {
    let value = 0n;
    for (let shift = 0n, byte = 0x80; byte >= 0x80; shift += 7n) {
      byte = this.#message[this.#offset++];
      value |= BigInt(byte & 0x7f) << shift;
    }
    return BigInt.asIntN(64, value);
  }

  /** Enters a nested message, and returns its end. */
  enter() {
    const length = this.integer();
    return this.#offset + length;
  }

  /** Reads bytes into a buffer of their own, without the first `skipped`. */
  bytes(skipped = 0) {
    const start = this.#pass() + skipped;
    // In Jest, `slice` would give an array of another realm if the message came from a thread.
    return new Uint8Array(this.#message.subarray(start, this.#offset));
  }

  /** Reads bytes that still belong to the message. */
  view(skipped = 0) {
    const start = this.#pass() + skipped;
    return this.#message.subarray(start, this.#offset);
  }

  skip() {
    if (this.#type === VARINT) this.integer();
    else if (this.#type === LENGTH_DELIMITED) this.#pass();
    else this.#offset += this.#type === FIXED_64 ? 8 : 4;
  }

  /** Skips a length-delimited value, and returns its start offset. */
  #pass() {
    const end = this.enter();
    const start = this.#offset;
    this.#offset = end;
    return start;
  }
}
