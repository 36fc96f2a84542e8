// The saved state of a test cluster: the synced files of its members, as one protobuf message.
//
//   State  { 1: FORMAT, 2: { 1: repeated Member }, 3: the checksum of 2 }
//   Member { 1: boots, 2: repeated File }
//   File   { 1: name, 2: size, 3: repeated Page }
//   Page   { 1: number, 2: bytes }

import { toBytes } from '../client/bytes.js';
import { concat, field, reader } from '../client/protobuf.js';
import { PAGE_BYTES } from './files.js';

/** @import { Content, Directory } from './files.js' */

/** @typedef {{ boots: number, directory: Directory }} SavedMember */

const FORMAT = 'kvorum/testing state 1';

/** @param {SavedMember[]} members */
export function encodeState(members) {
  const encoded = members.map(({ boots, directory }) =>
    field(1, [
      field(1, boots),
      ...[...directory].map(([name, { size, pages }]) =>
        field(2, [
          field(1, name),
          field(2, size),
          ...[...pages].map(([number, bytes]) => field(3, [field(1, number), field(2, bytes)])),
        ]),
      ),
    ]),
  );
  const body = concat(encoded);
  return concat([field(1, FORMAT), field(2, body), field(3, checksum(body))]);
}

/**
 * FNV-1a. A member's own checksums are not enough: it takes a damaged last write for one that a crash
 * has cut off, and drops it.
 *
 * @param {Uint8Array} bytes
 */
function checksum(bytes) {
  let sum = 0x811c9dc5;
  for (let at = 0; at < bytes.length; at += 1) sum = Math.imul(sum ^ bytes[at], 0x01000193);
  return BigInt(sum >>> 0);
}

/**
 * @param {Uint8Array} state
 * @returns {SavedMember[]}
 */
export function decodeState(state) {
  try {
    // Copy it, because the files keep views of these bytes.
    const outer = reader(new Uint8Array(toBytes(state)));
    const members = reader(outer.bytes(2)).list(1);
    if (outer.text(1) !== FORMAT || members.length === 0) throw new Error('it has another format');
    if (outer.integer(3) !== checksum(outer.bytes(2))) throw new Error('its checksum is wrong');
    return members.map(reader).map((member) => ({
      boots: Number(member.integer(1)),
      directory: new Map(member.list(2).map(decodeFile)),
    }));
  } catch (cause) {
    throw new TypeError(
      'the option state is not what save() has returned: pass all of its bytes, unchanged, or save it again',
      { cause },
    );
  }
}

/**
 * @param {Uint8Array} message
 * @returns {[string, Content]}
 */
function decodeFile(message) {
  const file = reader(message);
  const pages = new Map(
    file
      .list(3)
      .map(reader)
      .map((page) => [Number(page.integer(1)), page.bytes(2)]),
  );
  if ([...pages.values()].some((page) => page.length !== PAGE_BYTES))
    throw new Error('a page is cut off');
  return [file.text(1), { size: Number(file.integer(2)), pages }];
}
