// Downloads a backup in which a replica has saved keys before it deleted them.

/** @import { SqlFiles } from '../object/files.js' */

/** The names that crates/copies/sidecar/src/follow/saved_keys.rs gives to these files. */
const NAME = /^deleted-keys-\d+\.db$/;
const PIECE_BYTES = 256 * 1024;

/**
 * Returns the file, or the status 404 with the names of those that the object has.
 *
 * @param {SqlFiles | undefined} files none if the object is no member
 * @param {string} name
 */
export function deletedKeysResponse(files, name) {
  const names = files?.names().filter((/** @type {string} */ it) => NAME.test(it)) ?? [];
  if (!files || !names.includes(name)) {
    const text = `kvorum: this object has no file ${name}; it has ${names.join(', ') || 'none'}\n`;
    return new Response(text, { status: 404 });
  }
  const file = files.open(name);
  let at = 0;
  const body = new ReadableStream({
    type: 'bytes',
    pull(stream) {
      const piece = new Uint8Array(PIECE_BYTES);
      const length = file.read(piece, { at });
      at += length;
      if (length > 0) stream.enqueue(piece.subarray(0, length));
      if (at < file.getSize()) return;
      stream.close();
      stream.byobRequest?.respond(0);
    },
  });
  return new Response(body);
}
