// The export of a store's keys, as a stream.

import { toBase64, toBytes } from './bytes.js';
import { checkOptions, shown } from './options.js';

/** @import { CallOptions, ExportOptions, KeyValue } from '../index.js' */
/** @import { Client } from './client.js' */

/** @typedef {KeyValue<Uint8Array>} Pair */
/** @typedef {{ write(bytes: Uint8Array): unknown, finish(): Uint8Array | Promise<ArrayBuffer> }} Sha256 */

/** The lines of an export are hashed and emitted in chunks of about this many characters. */
const PIECE_LENGTH = 64 * 1024;
/** The most keys, and about the most bytes, whose leases are looked up together. */
export const [GROUP_KEYS, GROUP_BYTES] = [500, 1024 * 1024];
/**
 * A field of `lease/timetolive` with several IDs, and of a store's answer with their TTLs. It keeps
 * a Worker below its limit of subrequests. Other servers ignore it.
 */
export const LEASES = 'kvorum_leases';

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
    withTtls(etcd, prepend(first, pairs), signal),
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
 * Yields each key with the seconds that its lease has left. A key whose lease has ended since the
 * export began is left out.
 *
 * @param {Client} etcd
 * @param {AsyncIterable<Pair>} pairs
 * @param {AbortSignal} [signal]
 */
async function* withTtls(etcd, pairs, signal) {
  for await (const group of groupsOf(pairs)) {
    const ids = [...new Set(group.flatMap(({ lease }) => lease ?? []))];
    const seconds = ids.length > 0 ? await timesToLive(etcd, ids, signal) : [];
    const ttls = new Map(ids.map((id, at) => [id, seconds[at]]));
    for (const pair of group) {
      const ttl = pair.lease && ttls.get(pair.lease);
      if (!(Number(ttl) < 0)) yield { pair, ttl };
    }
  }
}

/** @param {AsyncIterable<Pair>} pairs */
async function* groupsOf(pairs) {
  /** @type {Pair[]} */
  let group = [];
  let bytes = 0;
  for await (const pair of pairs) {
    bytes += pair.key.length + pair.value.length;
    if (group.push(pair) < GROUP_KEYS && bytes < GROUP_BYTES) continue;
    yield group;
    [group, bytes] = [[], 0];
  }
  yield group;
}

/**
 * @param {Client} etcd
 * @param {string[]} ids
 * @param {AbortSignal} [signal]
 * @returns {Promise<string[]>}
 */
async function timesToLive(etcd, ids, signal) {
  const ask = (/** @type {object} */ request) => etcd.call('lease/timetolive', request, { signal });
  const all = await ask({ ID: ids[0], [LEASES]: ids });
  return all[LEASES] ?? Promise.all(ids.map(async (ID) => (await ask({ ID })).TTL ?? '0'));
}

/**
 * The lines of an export, in the format of web/src/data/rules/export.rs.
 *
 * @param {string} cluster
 * @param {{ cluster_id: string, revision: string }} header
 * @param {AsyncIterable<{ pair: Pair, ttl?: string }>} pairs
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
    version: 2,
    cluster,
    cluster_id: BigInt(id).toString(16),
    revision,
  };
  let [piece, keys] = [`${JSON.stringify(head)}\n`, 0];
  for await (const { pair, ttl } of pairs) {
    const { key, value, createRevision, modRevision, version, lease } = pair;
    keys += 1;
    const record = {
      key: toBase64(key),
      value: toBase64(value),
      create_revision: `${createRevision}`,
      mod_revision: `${modRevision}`,
      version: `${version}`,
      lease,
      ttl,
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
