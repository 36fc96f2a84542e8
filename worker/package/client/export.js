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
/** The most reads in one transaction, by etcd's default. */
const TXN_READS = 128;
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
 * Yields each key with the seconds that its lease has left. A key that has gone with its lease since
 * the export began is left out.
 *
 * A lease also ends when its key is put again. That key gets the lease that it has now. If it has
 * none, it keeps the old one without a time, and an import asks what to do with it.
 *
 * @param {Client} etcd
 * @param {AsyncIterable<Pair>} pairs
 * @param {AbortSignal} [signal]
 */
async function* withTtls(etcd, pairs, signal) {
  for await (const group of groupsOf(pairs)) {
    const ttls = await ttlsOf(etcd, group, signal);
    const ended = new Set(group.filter(({ lease }) => lease && !ttls.has(lease)));
    const survivors = await survivorsOf(etcd, [...ended], signal);
    for (const entry of await ttlsOf(etcd, [...survivors.values()], signal)) ttls.set(...entry);
    for (const pair of group) {
      if (ended.has(pair) && !survivors.has(pair)) continue;
      const lease = survivors.get(pair)?.lease ?? pair.lease;
      yield { pair: { ...pair, lease }, ttl: ttls.get(lease) };
    }
  }
}

/**
 * The seconds that the leases of these keys have left, without the leases that have ended.
 *
 * @param {Client} etcd
 * @param {Pair[]} pairs
 * @param {AbortSignal} [signal]
 * @returns {Promise<Map<string | undefined, string>>}
 */
async function ttlsOf(etcd, pairs, signal) {
  const ids = [...new Set(pairs.flatMap(({ lease }) => lease ?? []))];
  const seconds = ids.length > 0 ? await timesToLive(etcd, ids, signal) : [];
  return new Map(ids.flatMap((id, at) => (Number(seconds[at]) < 0 ? [] : [[id, seconds[at]]])));
}

/**
 * The current versions of those keys that were not deleted since, without their values.
 *
 * @param {Client} etcd
 * @param {Pair[]} pairs
 * @param {AbortSignal} [signal]
 */
async function survivorsOf(etcd, pairs, signal) {
  /** @type {Map<Pair, Pair>} */
  const survivors = new Map();
  for (let first = 0; first < pairs.length; first += TXN_READS) {
    const part = pairs.slice(first, first + TXN_READS);
    const success = part.map(({ key }) => ({
      request_range: { key: toBase64(key), keys_only: true },
    }));
    const { responses } = await etcd.call('kv/txn', { success }, { signal });
    for (const [at, pair] of part.entries()) {
      const [now] = responses[at].response_range.kvs ?? [];
      if (Number(now?.create_revision) === pair.createRevision)
        survivors.set(pair, { ...pair, lease: now.lease });
    }
  }
  return survivors;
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
