// Ends the presences of a tab that has gone without `pagehide`, because it was busy or has crashed.
//
//   a presence     holds a lock that names its lease ──► announces that ──► puts its key
//   other clients  see the lock held ──► queue for it ──► get it ──► revoke the lease
//
// All clients of the directory wait, because the tab that goes may be the owner. They wait only for locks
// that they have seen held: after site data is cleared, Chromium gives newer pages separate locks. A frozen
// page keeps its locks. WebKit releases those of a page in the back-forward cache, but such a page has
// revoked its leases at `pagehide`, and takes new ones when it returns.

import { repeat } from '../../client/repeat.js';
import { REAL_TIME } from '../../client/time.js';
import { acquire, nameOf } from './protocol.js';

/** @import { Transport } from '../../client/transport.js' */
/** @import { Browser } from './protocol.js' */

/**
 * How long a revocation is tried while the members start or are offline. The lease then expires by
 * itself.
 */
const REVOKE_MS = 60_000;

export class PresenceLocks {
  #locks;
  #channel;
  /** The names of the locks are this, followed by a lease. */
  #prefix;
  /**
   * The leases whose locks this client holds or waits for.
   *
   * @type {Set<string>}
   */
  #known = new Set();
  #closed = new AbortController();
  /** @type {Transport | undefined} */
  #transport;

  /** @param {Pick<Browser, 'locks' | 'channel'>} browser @param {string} dir */
  constructor({ locks, channel }, dir) {
    this.#locks = locks;
    this.#prefix = `presence:${JSON.stringify(nameOf(dir))}:`;
    this.#channel = channel(this.#prefix);
  }

  /**
   * Takes the lock of a lease. Returns the function that releases it.
   *
   * @param {string} lease
   */
  async hold(lease) {
    this.#known.add(lease);
    // Without its lock, a presence still ends with its lease.
    const release = await acquire(this.#locks, this.#prefix + lease, {}).catch(() => undefined);
    if (!this.#closed.signal.aborted) this.#channel.postMessage(null);
    return () => {
      Promise.resolve(release?.()).then(() => this.#known.delete(lease));
    };
  }

  /**
   * Revokes the leases of other clients once their locks are free.
   *
   * @param {Transport} transport has this client's login
   */
  watch(transport) {
    this.#transport = transport;
    this.#channel.onmessage = () => this.scan();
    return this.scan();
  }

  /** Queues for the locks that are new, or for which WebKit has ended the wait of a cached page. */
  async scan() {
    if (this.#transport) await this.#scan(this.#transport).catch(() => {});
  }

  close() {
    this.#closed.abort();
    this.#channel.close();
  }

  /** @param {Transport} transport */
  async #scan(transport) {
    const { held = [] } = await this.#locks.query();
    for (const { name = '', mode } of held) {
      const lease = name.slice(this.#prefix.length);
      if (!name.startsWith(this.#prefix) || mode !== 'exclusive' || this.#known.has(lease))
        continue;
      this.#known.add(lease);
      this.#revokeOnceFree(transport, lease)
        .catch(() => {})
        .then(() => this.#known.delete(lease));
    }
  }

  /** @param {Transport} transport @param {string} ID */
  async #revokeOnceFree(transport, ID) {
    const { signal } = this.#closed;
    // The lock is shared, so that a frozen tab which gets it holds up no other.
    await this.#locks.request(this.#prefix + ID, { mode: 'shared', signal }, () => {});
    const revoke = async () => {
      signal.throwIfAborted();
      // Most presences have revoked their lease themselves, and this read adds nothing to the log.
      const { TTL } = await transport.call('/v3/lease/timetolive', { ID }, signal);
      if (Number(TTL) > 0) await transport.call('/v3/lease/revoke', { ID }, signal);
    };
    await repeat(revoke, REAL_TIME, { signal, withinMs: REVOKE_MS });
  }
}
