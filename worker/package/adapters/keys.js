// What all adapters begin with: their clients, and a prefix of their own.

import { endOfPrefix, toBytes } from '../client/bytes.js';
import { Code } from '../client/error.js';
import { CHECKED_LATER, TEXT, protecting } from '../client/option-types.js';
import { checkOptions, shown } from '../client/options.js';

/** @import { OptionTypes } from '../client/options.js' */
/** @import { Client } from '../index.js' */

/** @typedef {Client | ((index: number) => Client)} Clients */

/** A call for all keys makes a request to each store. */
const STORES_MAX = 256;
/** The keys of one deletion after a member has refused to delete all at once. */
const BATCH_KEYS = 10_000;

/** The keys of an adapter, in one store or spread over several. */
export class Keys {
  #adapter;
  #clientAt;
  #prefix;
  #count;
  /**
   * A request may need only one of many.
   *
   * @type {Map<number, { client: Client, keys: Client }>}
   */
  #stores = new Map();

  /**
   * Checks the arguments of an adapter.
   *
   * @param {string} adapter
   * @param {Clients} etcd
   * @param {{ prefix?: string, stores?: number }} options
   * @param {string} defaultPrefix
   * @param {OptionTypes} [otherOptions]
   */
  constructor(adapter, etcd, options, defaultPrefix, otherOptions = {}) {
    checkOptions(adapter, options, {
      prefix: protecting(TEXT, `to use ${defaultPrefix}, which others may share`),
      stores: CHECKED_LATER,
      ...otherOptions,
    });
    const { prefix = defaultPrefix, stores } = options;
    if (stores !== undefined) checkStores(adapter, etcd, stores);
    this.#adapter = adapter;
    this.#clientAt = /** @type {(index: number) => Client} */ (stores ? etcd : () => etcd);
    this.#prefix = prefix;
    this.#count = stores ?? 1;
    this.#store(0);
  }

  /** The client of the first store, without the prefix. */
  get client() {
    return this.#store(0).client;
  }

  /**
   * The namespace that has a key.
   *
   * @param {string} key
   */
  of(key) {
    return this.#store(this.#count === 1 ? 0 : Math.floor(placeOf(String(key)) * this.#count)).keys;
  }

  /** The namespaces of all stores. */
  all() {
    return Array.from({ length: this.#count }, (_, index) => this.#store(index).keys);
  }

  /**
   * Deletes any number of keys; in one revision of each store, unless it refuses that.
   *
   * @param {string} prefix
   */
  async deleteAll(prefix) {
    await Promise.all(this.all().map((keys) => deleteAll(keys, prefix)));
  }

  /** @param {number} index */
  #store(index) {
    let store = this.#stores.get(index);
    if (!store) {
      const client = this.#clientAt(index);
      if (typeof client?.increment !== 'function') {
        throw new TypeError(
          `${this.#adapter} takes a client: store(…), connect(…) or await open(). ` +
            'With the option stores, it takes a function that returns one',
        );
      }
      store = { client, keys: client.namespace(this.#prefix) };
      this.#stores.set(index, store);
    }
    return store;
  }
}

/**
 * Yields the keys with a prefix. Unlike `list`, it goes on at a newer revision after a compaction.
 *
 * @param {Client} keys
 * @param {string} prefix
 */
export async function* keysWith(keys, prefix) {
  const rangeEnd = endOfPrefix(prefix);
  for (let from = toBytes(prefix); ;) {
    const listing = keys.list(from, { rangeEnd, keysOnly: true, bytes: true });
    /** @type {Uint8Array | undefined} */
    let last;
    try {
      for await (const { key } of listing) {
        last = key;
        yield key;
      }
      return;
    } catch (error) {
      if (!last || Object(error).code !== Code.OutOfRange) throw error;
      from = Uint8Array.of(...last, 0);
    }
  }
}

/** @param {Client} keys @param {string} prefix */
async function deleteAll(keys, prefix) {
  try {
    await keys.delete(prefix, { prefix: true });
    return;
  } catch (error) {
    if (Object(error).code !== Code.InvalidArgument) throw error;
  }
  /** @type {Uint8Array | undefined} */
  let first;
  let count = 0;
  for await (const key of keysWith(keys, prefix)) {
    if (first && count % BATCH_KEYS === 0) {
      await keys.delete(first, { rangeEnd: key });
      first = key;
    }
    first ??= key;
    count += 1;
  }
  if (first) await keys.delete(first, { rangeEnd: endOfPrefix(prefix) });
}

/** @param {string} adapter @param {unknown} etcd @param {number} stores */
function checkStores(adapter, etcd, stores) {
  if (!Number.isInteger(stores) || stores < 1 || stores > STORES_MAX) {
    throw new RangeError(
      `stores is a whole number from 1 to ${STORES_MAX}, and not ${shown(stores)}`,
    );
  }
  if (typeof etcd !== 'function') {
    throw new TypeError(
      `with the option stores, ${adapter} takes a function: (index) => store(env.STORES, \`NAME-\${index}\`)`,
    );
  }
}

/**
 * A number in [0, 1) for a key: FNV-1a of its bytes, mixed as in MurmurHash3. Stored keys are found by
 * it, so it must never change.
 *
 * @param {string} key
 */
function placeOf(key) {
  let hash = 0x811c9dc5;
  for (const byte of toBytes(key)) hash = Math.imul(hash ^ byte, 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return ((hash ^ (hash >>> 16)) >>> 0) / 2 ** 32;
}
