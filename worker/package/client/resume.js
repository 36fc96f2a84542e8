// Leases and locks that outlive their client. Another client resumes them by their ID.

import { taking } from './arguments.js';
import { Claim, lockLost } from './claim.js';
import { isKind } from './error-kinds.js';
import { Code, EtcdError } from './error.js';
import { Lease } from './lease.js';
import { shown } from './options.js';
import { leader } from './recipes.js';
import { repeat } from './repeat.js';

/** @import { CallOptions, Client, Lock, LockOptions, ResumeOptions } from '../index.js' */
/** @import { Parts } from './claim.js' */
/** @import { Time } from './time.js' */

/** @param {unknown} id */
function checkId(id) {
  const isDecimal = typeof id === 'string' && /^-?[1-9]\d{0,18}$/.test(id);
  if (!isDecimal || BigInt.asIntN(64, BigInt(id)) !== BigInt(id))
    throw new TypeError(`an ID is the text in the id of a lease or a lock, and not ${shown(id)}`);
}

/**
 * Renews a lease once, and throws if it has ended.
 *
 * @param {Client} etcd
 * @param {string} ID
 * @param {CallOptions} options
 * @param {Time} time
 */
async function renew(etcd, ID, { signal }, time) {
  const attempt = () => etcd.call('lease/keepalive', { ID }, { signal });
  const { TTL } = await repeat(attempt, time, { signal });
  if (Number(TTL) > 0) return { ID, TTL };
  throw new EtcdError(Code.NotFound, 'etcdserver: requested lease not found');
}

/**
 * @param {Client} etcd
 * @param {string} id
 * @param {ResumeOptions} options
 * @param {Time} time
 */
export async function resumeLease(etcd, id, options, time) {
  checkId(id);
  const { keepAlive = true } = options;
  return Lease.begin(etcd, time, () => renew(etcd, id, options, time), { keepAlive, id });
}

/**
 * Takes a lock as `lock` does, but does not renew it: it lasts until its lease ends.
 *
 * @param {Parts} parts
 * @param {string} name
 * @param {LockOptions} options
 * @param {boolean} waits if false, the result is null if the lock is not free
 */
export async function acquire(parts, name, options, waits) {
  const { etcd, time } = parts;
  const claim = new Claim(parts, name);
  if (!(await claim.take(options.value ?? '', options, waits))) return null;
  const { lease } = claim.queuedKey;
  try {
    // Renew the lease, so that the caller gets its full TTL however long the wait was.
    if (waits) await renewLock(etcd, name, lease.id, options, time);
  } catch (error) {
    await claim.release();
    throw error;
  }
  await claim.handOver();
  return lockOf(parts, name, claim.queuedKey, { ID: lease.id, TTL: lease.ttl });
}

/**
 * @param {Client} etcd
 * @param {string} name
 * @param {string} id
 * @param {CallOptions} options
 * @param {Time} time
 */
const renewLock = (etcd, name, id, options, time) =>
  renew(etcd, id, options, time).catch((error) => {
    throw isKind(error, 'LeaseNotFound') ? lockLost(name, error.message, error) : error;
  });

/**
 * @param {Parts} parts
 * @param {string} name
 * @param {string} id
 * @param {CallOptions} options
 */
export async function resumeLock(parts, name, id, options) {
  const { etcd, time } = parts;
  checkId(id);
  const holder = await leader(etcd, name, options);
  // The prefix of a lock also contains the keys of nested locks, such as NAME/1. Those do not hold
  // this lock.
  if (holder?.lease !== id || holder.key.includes('/', name.length + 1))
    throw new EtcdError(Code.NotFound, `kvorum: ${id} does not hold the lock ${name}`, {
      kind: 'LockLost',
    });
  const queuedKey = { key: holder.key, revision: holder.createRevision };
  return lockOf(parts, name, queuedKey, await renewLock(etcd, name, id, options, time));
}

/**
 * @param {Parts} parts
 * @param {string} name
 * @param {{ key: string, revision: number }} queuedKey
 * @param {{ ID: string, TTL: unknown }} granted
 * @returns {Lock}
 */
function lockOf({ outlasting: etcd, locks, time }, name, { key, revision }, granted) {
  const lease = new Lease(etcd, time, granted);
  /**
   * Whether the lock was still held when its release began. A further call must not take the
   * release itself for a loss.
   *
   * @type {Promise<boolean> | undefined}
   */
  let wasHeld;
  async function isHeld() {
    try {
      const { kvs } = await repeat(() => etcd.get(key, { keysOnly: true }), time);
      return kvs[0]?.createRevision === revision;
    } catch (error) {
      wasHeld = undefined;
      throw error;
    }
  }
  async function release() {
    const isLost = !(await (wasHeld ??= isHeld()));
    if (!isLost) return lease.revoke();
    await lease.revoke().catch(() => {});
    throw lockLost(name, 'it has expired, or was released or deleted by another client');
  }
  return {
    id: lease.id,
    ttl: lease.ttl,
    held: { key, createRevision: revision },
    release: taking('release', 0, async () => {
      const released = release();
      // A release has two steps, and `close` waits for both.
      locks.add({ ended: released.catch(() => {}), interrupt() {}, abandon() {} });
      await released;
    }),
  };
}
