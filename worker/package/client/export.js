// The export of a store's keys, as a stream.

import { toBase64, toBytes } from './bytes.js';

/** @typedef {{ write(bytes: Uint8Array): unknown, finish(): Uint8Array | Promise<ArrayBuffer> }} Sha256 */

/** @param {import('./client.js').Client} etcd @param {string} name @param {Sha256} hash @param {number} [pageSize] */
export async function exportOf(etcd, name, hash, pageSize) {
  const { header } = await etcd.call('kv/range', { key: 'AA==', count_only: true });
  const listing = etcd.list('', { bytes: true, pageSize });
  const pairs = listing[Symbol.asyncIterator]();
  // The first page fixes the revision, and holds it against compactions.
  const first = await pairs.next();
  const lines = exported(
    name,
    { ...header, revision: `${listing.revision}` },
    prepend(first, pairs),
    hash,
  );
  return streamOf(lines, pairs);
}

/** Yields a result that was read ahead, and the rest. @template T @param {IteratorResult<T>} first @param {AsyncIterable<T>} rest */
export async function* prepend(first, rest) {
  if (!first.done) yield first.value;
  yield* rest;
}

/**
 * A stream that takes a piece only when it is read.
 *
 * @param {AsyncGenerator<Uint8Array>} pieces
 * @param {AsyncGenerator<unknown>} source is ended if the stream is canceled
 * @returns {ReadableStream<Uint8Array>}
 */
export function streamOf(pieces, source = pieces) {
  /** @type {UnderlyingByteSource} */
  const bytes = {
    type: 'bytes',
    async pull(stream) {
      let next = await pieces.next();
      while (!next.done && next.value.length === 0) next = await pieces.next();
      if (!next.done) return stream.enqueue(new Uint8Array(next.value));
      stream.close();
      return stream.byobRequest?.respond(0);
    },
    cancel: async () => void (await source.return(undefined)),
  };
  try {
    return new ReadableStream(bytes);
  } catch {
    // Older versions of Safari have no byte streams.
    const plain = /** @type {any} */ ({ ...bytes, type: undefined });
    return new ReadableStream(plain, { highWaterMark: 0 });
  }
}

/**
 * The lines of an export, in the format of web/src/data/rules/export.rs.
 *
 * @param {string} cluster
 * @param {{ cluster_id: string, revision: string }} header
 * @param {AsyncIterable<import('../index.js').KeyValue<Uint8Array>>} pairs
 * @param {Sha256} hash
 */
async function* exported(cluster, { cluster_id: id, revision }, pairs, hash) {
  const hashed = async (/** @type {object} */ record) => {
    const bytes = toBytes(`${JSON.stringify(record)}\n`);
    await hash.write(bytes);
    return bytes;
  };
  yield hashed({
    kvorum: 'export',
    version: 1,
    cluster,
    cluster_id: BigInt(id).toString(16),
    revision,
  });
  let keys = 0;
  for await (const { key, value, createRevision, modRevision, version } of pairs) {
    keys += 1;
    yield hashed({
      key: toBase64(key),
      value: toBase64(value),
      create_revision: `${createRevision}`,
      mod_revision: `${modRevision}`,
      version: `${version}`,
    });
  }
  const sha256 = Array.from(new Uint8Array(await hash.finish()), (byte) =>
    byte.toString(16).padStart(2, '0'),
  ).join('');
  yield toBytes(`${JSON.stringify({ keys: `${keys}`, sha256 })}\n`);
}
