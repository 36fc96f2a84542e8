// One claim to a lock or a leadership, from joining the queue (recipes.js) to its end.
//
//   waiting ──► held ──► its key is deleted, or its lease ends ──► lost
//      │          ├────► released, resigned, or left to the caller of `acquire` ──► ended
//      │          └────► its client has closed, and its work goes on ──► abandoned
//      └──► the lock is taken, or the wait fails ──► ended

import { isKind } from './error-kinds.js';
import { Code, EtcdError } from './error.js';
import { Lease } from './lease.js';
import { sleep } from './pauses.js';
import { firstOf, keyDeleted, release, whileLeased } from './recipes.js';
import { repeat } from './repeat.js';
import { anySignal } from './signals.js';

/** @import { Client, Data, QueueOptions } from '../index.js' */
/** @import { HeldLocks } from './held-locks.js' */
/** @import { Time } from './time.js' */

const LEASE_SECONDS = 10;
/** The timeout for the final check of a lock, and for a release while the client closes. */
const CHECK_MS = 2000;
const POLL_MS = 1000;

/**
 * @typedef {{ key: string, revision: number, lease: any }} QueuedKey a key in the queue
 * @typedef {object} Parts
 * @property {Client} etcd a client whose calls fail once the client closes
 * @property {Client} outlasting a client whose calls still work while it closes
 * @property {HeldLocks} locks
 * @property {AbortSignal} [userChanged]
 * @property {Time} time
 */

/** @param {string} name @param {string} how @param {unknown} [cause] */
export const lockLost = (name, how, cause) =>
  new EtcdError(Code.NotFound, `kvorum: the lock or leadership ${name} is lost: ${how}`, {
    kind: 'LockLost',
    cause,
  });

export class Claim {
  /** @type {'waiting' | 'held' | 'lost' | 'abandoned' | 'ended'} */
  state = 'waiting';
  /**
   * Set in the state `lost`.
   *
   * @type {EtcdError | undefined}
   */
  loss;
  /** Is called when the client closes, if the claim is held. */
  onClose = () => {};
  #parts;
  #name;
  /** @type {QueuedKey | undefined} */
  #queuedKey;
  /**
   * The lease of the last attempt to enter the queue.
   *
   * @type {any}
   */
  #lease;
  #stop = new AbortController();
  #resolveEnded = () => {};
  #onUserChange = () => this.lose('its user has changed', this.#parts.userChanged?.reason);

  /** @param {Parts} parts @param {string} name */
  constructor(parts, name) {
    this.#parts = parts;
    this.#name = name;
    parts.locks.add({
      ended: new Promise((resolve) => (this.#resolveEnded = () => resolve(undefined))),
      interrupt: (reason) => {
        this.#stop.abort(reason);
        if (this.state === 'held') this.onClose();
      },
      abandon: () => this.#abandon(),
    });
  }

  /** Is aborted when the holder must stop its work. */
  get signal() {
    return this.#stop.signal;
  }

  get queuedKey() {
    return /** @type {QueuedKey} */ (this.#queuedKey);
  }

  /**
   * Takes the lock. Without `waits`, it returns false if the lock is not free.
   *
   * @param {Data} value
   * @param {QueueOptions} options
   * @param {boolean} waits
   */
  async take(value, { ttl = LEASE_SECONDS, signal: given }, waits) {
    const { etcd, time } = this.#parts;
    const signal = anySignal([given, this.signal]);
    try {
      const enter = () => this.#enter(value, ttl, signal, waits);
      this.#queuedKey = await repeat(enter, time, { signal });
      if (!this.#queuedKey) return false;
      const { revision, lease } = this.#queuedKey;
      const either = anySignal([signal, lease.signal]);
      if (waits)
        await whileLeased(() => firstOf(etcd, `${this.#name}/`, revision, either), either, time);
      this.signal.throwIfAborted();
      lease.signal.throwIfAborted();
      this.state = 'held';
      return true;
    } finally {
      if (this.state !== 'held') await this.release();
    }
  }

  /** Watches for the loss of the lock, until it is released. */
  guard() {
    const { etcd, time, userChanged } = this.#parts;
    const { signal } = this.queuedKey.lease;
    signal.addEventListener('abort', () => this.lose(signal.reason.message, signal.reason));
    userChanged?.addEventListener('abort', this.#onUserChange);
    keyDeleted(etcd, this.queuedKey, time).then(
      () => this.lose('its key was deleted'),
      (error) =>
        isKind(error, 'StoreRestored', 'StoreDeleted')
          ? this.lose(error.message, error)
          : this.#poll(),
    );
  }

  /**
   * Marks the lock as lost, and notifies the holder by aborting `signal`.
   *
   * @param {string} how
   * @param {unknown} [cause]
   */
  lose(how, cause) {
    if (this.state !== 'held') return;
    this.state = 'lost';
    this.loss = lockLost(this.#name, how, cause);
    this.#stop.abort(this.loss);
    // Let the lease expire instead of revoking it. The key may still exist and the work may still
    // be running, so the next holder should not start early.
    Lease.abandon(this.#lease);
  }

  /**
   * Checks that the lock has been held until now. This takes a read, because the event for its loss
   * may still be in transit.
   */
  async confirm() {
    if (this.state === 'lost') return;
    const { outlasting, time } = this.#parts;
    const { key, revision, lease } = this.queuedKey;
    const isInTime = time.now() < Lease.deadlineOf(lease);
    this.state = 'ended';
    const done = new AbortController();
    const read = outlasting.get(key, { keysOnly: true, signal: done.signal }).catch(() => {});
    const answer = await Promise.race([read, sleep(CHECK_MS, time, done.signal)]);
    done.abort();
    if (answer ? answer.kvs[0]?.createRevision === revision : isInTime) return;
    this.state = 'held';
    this.lose(answer ? 'its key was deleted' : 'its lease was not renewed in time');
  }

  /** Revokes the lease. It never throws, and waits only for a limited time. */
  async release() {
    const ms = isKind(this.signal.reason, 'Closed') ? CHECK_MS : undefined;
    await this.#end(() => this.#lease && release(this.#lease, this.#parts.time, ms));
  }

  /** Revokes the lease, and throws if that fails. */
  async resign() {
    await this.#end(() => this.#lease.revoke());
  }

  /** Stops renewing the lease without revoking it, because the caller takes over the renewals. */
  async handOver() {
    await this.#end(() => Lease.abandon(this.#lease));
  }

  /** @param {() => unknown} endLease */
  async #end(endLease) {
    if (this.state !== 'lost') this.state = 'ended';
    this.#parts.userChanged?.removeEventListener('abort', this.#onUserChange);
    this.#stop.abort(new EtcdError(Code.Canceled, `kvorum: ${this.#name} was released`));
    try {
      await endLease();
    } finally {
      this.#resolveEnded();
    }
  }

  /**
   * Polls the key to notice its deletion. This is the fallback if a server or proxy refuses the
   * watch.
   */
  async #poll() {
    const { etcd, time } = this.#parts;
    const { key, revision } = this.queuedKey;
    const { signal } = this;
    while (!signal.aborted) {
      const answer = await etcd.get(key, { keysOnly: true, signal }).catch(() => {});
      if (answer && answer.kvs[0]?.createRevision !== revision) this.lose('its key was deleted');
      await sleep(POLL_MS, time, signal);
    }
  }

  #abandon() {
    if (this.state === 'held') this.state = 'abandoned';
    if (this.#lease) Lease.abandon(this.#lease);
  }

  /**
   * Puts a key into the queue. Each attempt has its own lease, and thus its own key, which makes
   * retries safe: a put of unknown outcome is undone by revoking its lease, and a lease whose grant
   * was not answered has no key, and expires.
   *
   * @param {Data} value
   * @param {number} ttl
   * @param {AbortSignal} signal
   * @param {boolean} waits if false, the key is put only if the queue is empty
   * @returns {Promise<QueuedKey | undefined>}
   */
  async #enter(value, ttl, signal, waits) {
    const { etcd, outlasting, time } = this.#parts;
    const queue = `${this.#name}/`;
    if (this.#lease) await release(this.#lease, time);
    this.#lease = undefined;
    if (!waits && (await etcd.get(queue, { prefix: true, countOnly: true, signal })).count > 0)
      return undefined;
    const lease = (this.#lease = await outlasting.lease(ttl, { signal }));
    const key = queue + BigInt(lease.id).toString(16);
    if (waits) return { key, lease, ...(await etcd.put(key, value, { lease, signal })) };
    const isEmpty = { key: queue, prefix: true, createRevision: 0 };
    const { succeeded, revision } = await etcd.txn(
      { if: [isEmpty], then: [{ put: [key, value, { lease }] }] },
      { signal },
    );
    return succeeded ? { key, lease, revision } : undefined;
  }
}
