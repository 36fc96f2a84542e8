// The export of a store's keys, as a stream.

import { toBase64, toBytes } from './bytes.js';
import { checkOptions, shown } from './options.js';

/** @import { CallOptions, ExportOptions, KeyValue } from '../index.js' */
/** @import { Client } from './client.js' */

/** @typedef {{ write(bytes: Uint8Array): unknown, finish(): Uint8Array | Promise<ArrayBuffer> }} Sha256 */

/** The lines of an export are hashed and emitted in chunks of about this many characters. */
const PIECE_LENGTH = 64 * 1024;

/**
 * Checks the options of `backup` or `export`, and returns their signal.
 *
 * @param {'backup' | 'export'} method
 * @param {CallOptions | undefined} options
 */
export function signalOfFile(method, options = {}) {
  if (typeof options === 'string' || options instanceof URL) {
    const advice = `in Node, use writeFile(path, await etcd.${method}()) of node:fs/promises`;
    throw new TypeError(`${method} returns a stream, and writes no file: ${advice}`);
  }
  const { signal } = checkOptions(method, options);
  signal?.throwIfAborted();
  return signal;
}

/**
 * @param {Client} etcd
 * @param {string} name
 * @param {Sha256} hash
 * @param {ExportOptions} [options]
 * @param {number} [pageSize]
 */
export async function exportOf(etcd, name, hash, options, pageSize) {
  const { prefix = '', signal } = options ?? {};
  if (typeof prefix !== 'string' && !ArrayBuffer.isView(prefix) && !(prefix instanceof ArrayBuffer))
    throw new TypeError(`the prefix of an export is text or bytes, and not ${shown(prefix)}`);
  const probe = { key: toBase64(prefix) || 'AA==', count_only: true };
  const { header } = await etcd.call('kv/range', probe, { signal });
  const listing = etcd.list(/** @type {any} */ (prefix), { bytes: true, pageSize, signal });
  const pairs = listing[Symbol.asyncIterator]();
  // The first page fixes the revision, and holds it against compactions.
  const first = await pairs.next();
  const lines = exported(
    name,
    { ...header, revision: `${listing.revision}` },
    prepend(first, pairs),
    hash,
  );
  return streamOf(lines, pairs, signal);
}

/**
 * Yields a result that was read ahead, and the rest.
 *
 * @template T
 * @param {IteratorResult<T>} first
 * @param {AsyncIterable<T>} rest
 */
export async function* prepend(first, rest) {
  if (!first.done) yield first.value;
  yield* rest;
}

/**
 * Returns a stream that pulls the next piece only when it is read.
 *
 * @param {AsyncGenerator<Uint8Array>} pieces
 * @param {AsyncGenerator<unknown>} source is ended if the stream is canceled
 * @param {AbortSignal} [signal] fails the stream, also while nobody reads it
 * @returns {ReadableStream<Uint8Array<ArrayBuffer>>}
 */
export function streamOf(pieces, source = pieces, signal) {
  let abort = () => {};
  const release = () => signal?.removeEventListener('abort', abort);
  /** @type {UnderlyingByteSource} */
  const bytes = {
    type: 'bytes',
    start(stream) {
      abort = () => {
        stream.error(signal?.reason);
        source.return(undefined).catch(() => {});
      };
      if (signal?.aborted) abort();
      else signal?.addEventListener('abort', abort);
    },
    async pull(stream) {
      let next = await pieces.next();
      while (!next.done && next.value.length === 0) next = await pieces.next();
      if (!next.done) return stream.enqueue(new Uint8Array(next.value));
      release();
      stream.close();
      return stream.byobRequest?.respond(0);
    },
    async cancel() {
      release();
      await source.return(undefined);
    },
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
 * @param {AsyncIterable<KeyValue<Uint8Array>>} pairs
 * @param {Sha256} hash
 */
async function* exported(cluster, { cluster_id: id, revision }, pairs, hash) {
  const hashed = async (/** @type {string} */ text) => {
    const bytes = toBytes(text);
    await hash.write(bytes);
    return bytes;
  };
  const head = {
    kvorum: 'export',
    version: 1,
    cluster,
    cluster_id: BigInt(id).toString(16),
    revision,
  };
  let [piece, keys] = [`${JSON.stringify(head)}\n`, 0];
  for await (const { key, value, createRevision, modRevision, version } of pairs) {
    keys += 1;
    const record = {
      key: toBase64(key),
      value: toBase64(value),
      create_revision: `${createRevision}`,
      mod_revision: `${modRevision}`,
      version: `${version}`,
    };
    piece += `${JSON.stringify(record)}\n`;
    if (piece.length < PIECE_LENGTH) continue;
    yield hashed(piece);
    piece = '';
  }
  yield hashed(piece);
  const sha256 = Array.from(new Uint8Array(await hash.finish()), (byte) =>
    byte.toString(16).padStart(2, '0'),
  ).join('');
  yield toBytes(`${JSON.stringify({ keys: `${keys}`, sha256 })}\n`);
}
