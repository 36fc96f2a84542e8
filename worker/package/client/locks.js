// `lock`, `tryLock` and `campaign`. The client renews the lease of these claims, and notifies the
// holder if one is lost.

import { limitArguments } from './arguments.js';
import { Claim } from './claim.js';
import { Code, EtcdError } from './error.js';
import { checkOptions } from './options.js';
import { keepUnproxied } from './unproxied.js';

/**
 * @import {
 *   CallOptions, Data, Held, LockAttempt, LockOptions, QueueOptions
 * } from '../index.js'
 */
/** @import { Parts } from './claim.js' */

/**
 * Runs work under a lock. Throws if the lock was lost meanwhile, whatever the work's outcome.
 *
 * @template T
 * @param {Parts} parts
 * @param {string} name
 * @param {(held: Held) => T | Promise<T>} work
 * @param {LockOptions} options
 * @param {boolean} waits if false, the work runs only if the lock is free
 * @returns {Promise<LockAttempt<T>>}
 */
export async function runLocked(parts, name, work, options, waits) {
  const claim = new Claim(parts, name);
  if (!(await claim.take(options.value ?? '', options, waits))) return { acquired: false };
  claim.guard();
  const run = async () => work({ key: claim.queuedKey.key, signal: claim.signal });
  const [outcome] = await Promise.allSettled([run()]);
  await claim.confirm();
  await claim.release();
  const { loss } = claim;
  if (outcome.status === 'fulfilled' && !loss) return { acquired: true, result: outcome.value };
  const { reason = loss } = /** @type {{ reason?: unknown }} */ (outcome);
  if (!loss || reason === loss) throw reason;
  throw new EtcdError(loss.code, loss.message, { kind: 'LockLost', cause: reason });
}

/**
 * @param {Parts} parts
 * @param {string} name
 * @param {Data} value
 * @param {QueueOptions} options
 */
export async function campaign(parts, name, value, options) {
  const claim = new Claim(parts, name);
  await claim.take(value, options, true);
  claim.guard();
  // Unlike a lock, a leadership has no function whose end releases the lease. So release it when
  // the leadership is lost, or the client closes.
  claim.signal.addEventListener('abort', () => claim.state === 'lost' && claim.release());
  claim.onClose = () => void claim.release();
  if (claim.signal.aborted) claim.onClose();
  return new Leadership(parts.etcd, claim);
}

/** Leads an election, until it resigns or loses its key. */
class Leadership {
  static {
    keepUnproxied(this, 'Leadership');
    limitArguments(this.prototype, { proclaim: 2, resign: 0 });
  }

  #etcd;
  #claim;
  /**
   * The last check of the leadership. No call of `resign` may delete the key before it has ended.
   *
   * @type {Promise<void> | undefined}
   */
  #confirmed;

  /** @param {Parts['etcd']} etcd @param {Claim} claim */
  constructor(etcd, claim) {
    this.#etcd = etcd;
    this.#claim = claim;
    this.key = claim.queuedKey.key;
  }

  get signal() {
    return this.#claim.signal;
  }

  /** @param {Data} value @param {CallOptions} options */
  async proclaim(value, options = {}) {
    const { signal } = checkOptions('proclaim', options);
    const { key, revision, lease } = this.#claim.queuedKey;
    const { succeeded } = await this.#etcd.txn(
      { if: [{ key, createRevision: revision }], then: [{ put: [key, value, { lease }] }] },
      { signal },
    );
    if (succeeded) return;
    this.#claim.lose('its key was deleted');
    throw new EtcdError(Code.Unknown, 'election: not leader');
  }

  async resign() {
    const claim = this.#claim;
    if (claim.state === 'held') this.#confirmed = claim.confirm();
    await this.#confirmed;
    if (!claim.loss) return claim.resign();
    await claim.release();
    throw claim.loss;
  }
}
