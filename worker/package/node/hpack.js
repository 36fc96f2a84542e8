// Replaces the value of `:authority` in a block of header fields (RFC 7541).
//
// The new value has as many characters as the old one. An entry of the dynamic table thus keeps its
// size, and the tables of the client and of the server stay in step.

/// <reference types="node" />

/** The index of `:authority` in the static table. */
const AUTHORITY_INDEX = 1;
/** The flag of a string in Huffman code. */
const HUFFMAN = 0x80;
/** A character that Node refuses in `:authority`. */
const REFUSED = /[^\w!$%&'()*+,.:;=@[\]~-]/;
/** The character of a new value. Node accepts it, and nobody can take it for a host name. */
const FILLER = '%';

/** The bits of each byte's Huffman code (appendix B). The codes follow from these lengths. */
const CODE_BITS = [
  13, 23, 28, 28, 28, 28, 28, 28, 28, 24, 30, 28, 28, 30, 28, 28, 28, 28, 28, 28, 28, 28, 30, 28,
  28, 28, 28, 28, 28, 28, 28, 28, 6, 10, 10, 12, 13, 6, 8, 11, 10, 10, 8, 11, 8, 6, 6, 6, 5, 5, 5,
  6, 6, 6, 6, 6, 6, 6, 7, 8, 15, 6, 12, 10, 13, 6, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7, 7,
  7, 7, 7, 7, 7, 7, 8, 7, 8, 13, 19, 13, 14, 6, 15, 5, 6, 5, 6, 5, 6, 6, 6, 5, 7, 7, 6, 6, 6, 5, 6,
  7, 6, 5, 5, 6, 7, 7, 7, 7, 7, 15, 11, 14, 13, 28, 20, 22, 20, 20, 22, 22, 22, 23, 22, 23, 23, 23,
  23, 23, 24, 23, 24, 24, 22, 23, 24, 23, 23, 23, 23, 21, 22, 23, 22, 23, 23, 24, 22, 21, 20, 22,
  22, 23, 23, 21, 23, 22, 22, 24, 21, 22, 23, 23, 21, 21, 22, 21, 23, 22, 23, 23, 20, 22, 22, 22,
  23, 22, 22, 23, 26, 26, 20, 19, 22, 23, 22, 25, 26, 26, 26, 27, 27, 26, 24, 25, 19, 21, 26, 27,
  27, 26, 27, 24, 21, 21, 26, 26, 28, 27, 27, 27, 20, 24, 20, 21, 22, 21, 21, 23, 22, 22, 25, 25,
  24, 24, 26, 23, 26, 27, 26, 26, 27, 27, 27, 27, 27, 28, 27, 27, 27, 27, 27, 26,
];

/** @type {Map<number, string> | undefined} */
let characters;

/**
 * Returns the block with an `:authority` that Node accepts; `undefined` if it has no refused one,
 * or cannot be read.
 *
 * @param {Buffer} block
 */
export function replaceAuthority(block) {
  const reader = new Reader(block);
  try {
    while (reader.at < block.length) {
      const first = block[reader.at];
      // The first bits tell an indexed field, a literal for the table, and a new size of the table.
      const bits = first >= 0x80 ? 7 : first >= 0x40 ? 6 : first >= 0x20 ? 5 : 4;
      const index = reader.integer(bits);
      if (bits === 7 || bits === 5) continue;
      const isAuthority = index ? index === AUTHORITY_INDEX : reader.string() === ':authority';
      const before = block.subarray(0, reader.at);
      const value = reader.string();
      if (!isAuthority) continue;
      if (!REFUSED.test(value)) return undefined;
      return Buffer.concat([before, filler(value.length), block.subarray(reader.at)]);
    }
  } catch {
    // Node answers a block that cannot be read.
  }
  return undefined;
}

/** Reads the integers and strings of a block. It throws if the block ends too early. */
class Reader {
  at = 0;
  #block;

  /** @param {Buffer} block */
  constructor(block) {
    this.#block = block;
  }

  /** @param {number} bits the low bits of the first byte, in which the integer begins */
  integer(bits) {
    const max = (1 << bits) - 1;
    let value = this.#block.readUInt8(this.at++) & max;
    if (value < max) return value;
    for (const shift of [0, 7, 14, 21]) {
      const byte = this.#block.readUInt8(this.at++);
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw new RangeError('the integer is too long');
  }

  /** Reads a string, as one character for each byte. */
  string() {
    const isHuffman = this.#block[this.at] & HUFFMAN;
    const length = this.integer(7);
    const bytes = this.#block.subarray(this.at, (this.at += length));
    if (bytes.length < length) throw new RangeError('the string is cut off');
    return isHuffman ? decode(bytes) : bytes.toString('latin1');
  }
}

/** @param {Buffer} bytes a string in Huffman code */
function decode(bytes) {
  characters ??= charactersByCode();
  let [text, code] = ['', 1];
  for (const byte of bytes) {
    for (let bit = 7; bit >= 0; bit -= 1) {
      code = 2 * code + ((byte >> bit) & 1);
      const character = characters.get(code);
      if (character === undefined) continue;
      text += character;
      code = 1;
    }
  }
  // The padding is at most seven bits, all set.
  if (code > 0xff || code & (code + 1)) throw new RangeError('the padding is invalid');
  return text;
}

/** Counts up the codes, by length and then by byte. A leading 1 marks the length of each. */
function charactersByCode() {
  const bytes = [...CODE_BITS.keys()].sort((a, b) => CODE_BITS[a] - CODE_BITS[b]);
  let [code, bits] = [1, 0];
  return new Map(
    bytes.map((byte) => {
      code *= 2 ** (CODE_BITS[byte] - bits);
      bits = CODE_BITS[byte];
      return [code++, String.fromCharCode(byte)];
    }),
  );
}

/** @param {number} length the characters of the encoded string that is returned */
function filler(length) {
  const head = [Math.min(length, 0x7f)];
  if (length >= 0x7f) {
    let left = length - 0x7f;
    for (; left >= 0x80; left >>= 7) head.push(0x80 | (left & 0x7f));
    head.push(left);
  }
  return Buffer.concat([Buffer.from(head), Buffer.alloc(length, FILLER)]);
}
