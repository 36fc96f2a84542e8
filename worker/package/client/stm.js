// Software transactional memory, as in etcd's own clients. A function reads and writes keys. If
// another client has changed a key that it has read, the function is called again.
//
//   run, reading at one revision ──► txn: if no read key has changed, write ──► done
//       ▲                                            │ another client has changed a key
//       └────────────────────────────────────────────┘

import { toBytes } from './bytes.js';
import { Code, EtcdError } from './error.js';
import { keyOf } from './keys.js';
import { BYTES } from './option-types.js';
import { checkOptions } from './options.js';
import { withOutcome } from './outcome.js';
import { pauses, sleep } from './pauses.js';
import { keepUnproxied } from './unproxied.js';
import { exactValue } from './values.js';

/** @import { CallOptions, Client, Data, Operation, StmPutOptions, ValueType } from '../index.js' */
/** @import { Time } from './time.js' */

/** @typedef {import('../index.js').KeyValue<Uint8Array>} KeyValue */

/** One call of the function, with its reads and writes. */
class Attempt {
  static {
    keepUnproxied(this, 'Stm');
  }

  #etcd;
  #signal;
  /**
   * The revision of all reads, set by the first read.
   *
   * @type {Promise<number> | undefined}
   */
  #revision;
  /** @type {Map<string, { key: string, kv: Promise<KeyValue | undefined> }>} */
  #read = new Map();
  /** @type {Map<string, { operation: Operation, value?: Data }>} */
  #written = new Map();
  /**
   * Whether this attempt must be repeated, because its revision was compacted, or it has read a key
   * that has expired.
   */
  isOutdated = false;
  /** Whether the function has returned, so that a further write would be lost. */
  #hasReturned = false;
  /** The calls of `get` that wait for an answer. */
  #unanswered = 0;
  /**
   * The error of the first write that came too late.
   *
   * @type {TypeError | undefined}
   */
  #lateWrite;

  /**
   * @param {Client} etcd
   * @param {AbortSignal | undefined} signal
   */
  constructor(etcd, signal) {
    this.#etcd = etcd;
    this.#signal = signal;
  }

  /**
   * @template T
   * @param {(tx: any) => T | Promise<T>} work
   * @param {Time} time
   */
  async run(work, time) {
    let result;
    try {
      result = await work(this);
    } finally {
      this.#hasReturned = true;
    }
    // A read that was not awaited may lead to a write. Without that write, the commit would be only
    // a part of the transaction.
    while (this.#unanswered > 0 && !this.#lateWrite) {
      await Promise.allSettled([...this.#read.values()].map(({ kv }) => kv));
      await sleep(0, time);
    }
    if (this.#lateWrite) throw this.#lateWrite;
    return result;
  }

  /**
   * @param {string} key
   * @param {{ bytes?: boolean, as?: ValueType<any> }} [given]
   */
  async get(key, given = {}) {
    const options = checkOptions('a get in stm', given);
    const written = this.#written.get(keyOf(key));
    if (written) {
      // This attempt's own write is decoded as other clients will read it.
      const { value } = written;
      return value === undefined ? undefined : exactValue(key, toBytes(value).slice(), options);
    }
    const fail = (/** @type {unknown} */ error) => Promise.reject(withOutcome(error, true));
    const read = this.#read.get(keyOf(key)) ?? { key, kv: this.#fetch(key).catch(fail) };
    this.#read.set(keyOf(key), read);
    this.#unanswered += 1;
    const kv = await read.kv.finally(() => (this.#unanswered -= 1));
    return kv && exactValue(key, kv.value.slice(), options);
  }

  /**
   * @param {string} key
   * @param {any} value
   * @param {StmPutOptions<any>} [given]
   */
  put(key, value, given = {}) {
    const { as, ...options } = checkOptions('a put in stm', given);
    const encoded = as ? as.encode(value) : value;
    // The caller may use its buffer again before the commit.
    const data = BYTES.has(encoded) ? toBytes(encoded).slice() : encoded;
    this.#write(key, { operation: { put: [key, data, options] }, value: data });
  }

  /** @param {string} key @param {object} [options] */
  delete(key, options = {}) {
    checkOptions('a delete in stm', options);
    this.#write(key, { operation: { delete: key } });
  }

  /** @param {string} key @param {{ operation: Operation, value?: Data }} write */
  #write(key, write) {
    if (this.#hasReturned) {
      const error = new TypeError(
        `the function of stm has returned before this write of ${JSON.stringify(key)}: await all its work, and use for…of instead of forEach`,
      );
      this.#lateWrite ??= error;
      throw error;
    }
    this.#written.set(keyOf(key), write);
  }

  /** Writes all changes if the keys that were read are unchanged. Returns whether they were. */
  async commit() {
    if (this.isOutdated) return false;
    if (this.#written.size === 0) return true;
    const read = await Promise.all(
      [...this.#read.values()].map(async ({ key, kv }) => ({
        key,
        modRevision: (await kv)?.modRevision ?? 0,
      })),
    );
    const { succeeded } = await this.#etcd.txn(
      {
        if: read,
        then: [...this.#written.values()].map(({ operation }) => operation),
      },
      { signal: this.#signal },
    );
    return succeeded;
  }

  /** @param {string} key */
  async #fetch(key) {
    const options = /** @type {const} */ ({ signal: this.#signal, bytes: true });
    if (this.#revision) {
      const revision = await this.#revision;
      const { kvs } = await this.#etcd.get(key, { ...options, revision }).catch((error) => {
        this.isOutdated ||= error.code === Code.OutOfRange;
        throw error;
      });
      if (kvs[0]?.lease) await this.#checkExists(key, kvs[0]);
      return kvs[0];
    }
    const first = this.#etcd.get(key, options);
    this.#revision = first.then(({ revision }) => revision);
    // Avoid an unhandled rejection: the `await` below already reports the error.
    this.#revision.catch(() => {});
    return (await first).kvs[0];
  }

  /**
   * Throws if a key with a lease no longer exists. A store expires keys in the background, so a
   * read at a past revision may return a key that was already overdue then.
   *
   * @param {string} key
   * @param {KeyValue} kv
   */
  async #checkExists(key, { createRevision }) {
    const exists = await this.#etcd.txn(
      { if: [{ key, createRevision }] },
      { signal: this.#signal },
    );
    if (exists.succeeded) return;
    this.isOutdated = true;
    throw new EtcdError(
      Code.Aborted,
      `the key ${JSON.stringify(key)} has gone: stm() begins again`,
    );
  }
}

/**
 * @template T
 * @param {Client} etcd
 * @param {(tx: any) => T | Promise<T>} work
 * @param {CallOptions} options
 * @param {Time} time
 * @param {() => void} checkAuthor throws if the changes would be written as another user
 * @returns {Promise<T>}
 */
export async function stm(etcd, work, { signal }, time, checkAuthor) {
  const pause = pauses(time);
  for (;;) {
    const attempt = new Attempt(etcd, signal);
    try {
      const result = await attempt.run(work, time);
      checkAuthor();
      if (await attempt.commit()) return result;
    } catch (error) {
      if (!attempt.isOutdated) throw error;
    }
    // With a test's clock, retry without a pause, so that the test need not advance it. That cannot
    // loop for ever, because each conflict means that another client has made progress.
    await sleep(time.isManual ? 0 : pause.next(), time);
    signal?.throwIfAborted();
  }
}
