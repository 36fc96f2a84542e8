// Rewrites the frames that a client of HTTP/2 sends (RFC 9113, sections 4.1, 6.2 and 6.5).

/// <reference types="node" />

import { replaceAuthority } from './hpack.js';

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const HEAD_BYTES = 9;
/** The largest payload that the server allows. */
const PAYLOAD_BYTES = 16_384;
// The types of frames, and their flags.
const [HEADERS, SETTINGS, CONTINUATION] = [1, 4, 9];
const [ACK, END_HEADERS, PADDED, PRIORITY] = [0x01, 0x04, 0x08, 0x20];

/** Replaces refused values of `:authority` in the bytes of one connection. */
export class Rewriter {
  /** The beginning of a frame that cannot be passed on yet. */
  rest = Buffer.alloc(0);
  hasRequest = false;
  hasReplaced = false;
  /** Whether the client has broken the protocol. All bytes then pass, and Node refuses them. */
  isBroken = false;
  /** Whether the client still has to acknowledge the frame of `greet`. */
  awaitsAck = false;
  #hasPreface = false;

  /** Returns a `SETTINGS` frame that changes nothing. Its acknowledgement will be left out. */
  greet() {
    this.awaitsAck = true;
    return frame(SETTINGS, 0, 0, Buffer.alloc(0));
  }

  /**
   * Takes received bytes, and returns those to pass on.
   *
   * @param {Buffer} received
   */
  push(received) {
    this.rest = Buffer.concat([this.rest, received]);
    const output = [];
    while (!this.isBroken) {
      const length = this.#nextLength();
      if (length > this.rest.length) return Buffer.concat(output);
      output.push(this.#rewrite(this.rest.subarray(0, length)));
      this.rest = this.rest.subarray(length);
    }
    output.push(this.rest);
    this.rest = Buffer.alloc(0);
    return Buffer.concat(output);
  }

  /** The bytes of the preface or of the next frame. Of a frame that is too large, only the head. */
  #nextLength() {
    if (!this.#hasPreface) return PREFACE.length;
    const payload = this.rest.length < HEAD_BYTES ? 0 : this.rest.readUIntBE(0, 3);
    return HEAD_BYTES + (payload > PAYLOAD_BYTES ? 0 : payload);
  }

  /** @param {Buffer} bytes the preface, or a frame */
  #rewrite(bytes) {
    if (!this.#hasPreface) {
      this.#hasPreface = true;
      this.isBroken = !bytes.equals(PREFACE);
    } else if (bytes.readUIntBE(0, 3) > PAYLOAD_BYTES) {
      this.isBroken = true;
    } else if (bytes[3] === SETTINGS && bytes[4] & ACK && this.awaitsAck) {
      this.awaitsAck = false;
      return Buffer.alloc(0);
    } else if (bytes[3] === HEADERS) {
      const replaced = replace(bytes);
      this.hasRequest = true;
      this.hasReplaced ||= replaced !== undefined;
      return replaced ?? bytes;
    }
    return bytes;
  }
}

/**
 * Returns a `HEADERS` frame with a new `:authority`, and `CONTINUATION` frames if it has grown too
 * large; `undefined` if Node accepts the old value.
 *
 * @param {Buffer} headers
 */
function replace(headers) {
  const [flags, stream] = [headers[4], headers.readUInt32BE(5)];
  const [start, padding] = flags & PADDED ? [HEAD_BYTES + 1, headers[HEAD_BYTES]] : [HEAD_BYTES, 0];
  const priority = headers.subarray(start, start + (flags & PRIORITY ? 5 : 0));
  const end = Math.max(headers.length - padding, 0);
  const block = replaceAuthority(headers.subarray(start + priority.length, end));
  if (!block) return undefined;
  const payload = Buffer.concat([priority, block]);
  const frames = [];
  for (let at = 0; at < payload.length; at += PAYLOAD_BYTES) {
    const [type, own] = at === 0 ? [HEADERS, flags & ~(PADDED | END_HEADERS)] : [CONTINUATION, 0];
    const last = at + PAYLOAD_BYTES >= payload.length ? flags & END_HEADERS : 0;
    frames.push(frame(type, own | last, stream, payload.subarray(at, at + PAYLOAD_BYTES)));
  }
  return Buffer.concat(frames);
}

/**
 * @param {number} type
 * @param {number} flags
 * @param {number} stream
 * @param {Buffer} payload
 */
function frame(type, flags, stream, payload) {
  const head = Buffer.from([0, 0, 0, type, flags, 0, 0, 0, 0]);
  head.writeUIntBE(payload.length, 0, 3);
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}
