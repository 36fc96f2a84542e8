// A key that lasts as long as its client. Whenever it is lost, it is put again.
//
//   a store           keeps the key while a socket is open: cloudflare/store/presence.js
//   all other hosts   keep it by a lease that this client renews

import { abortable } from './abortable.js';
import { taking } from './arguments.js';
import { toBase64 } from './bytes.js';
import { isKind } from './error-kinds.js';
import { Code, EtcdError } from './error.js';
import { addPrefixes } from './namespace.js';
import { sleep } from './pauses.js';
import { LEAVE } from './protocol.js';
import { deleted, release } from './recipes.js';
import { repeat } from './repeat.js';
import { Retries, routine } from './retries.js';
import { anySignal } from './signals.js';
import { ttlField } from './ttl.js';

/** @import { Client, Data, Lease, Operation, Presence, PresenceOptions } from '../index.js' */
/** @import { Key } from './keys.js' */
/** @import { Time } from './time.js' */
/** @import { Transport } from './transport.js' */

/**
 * @typedef {object} Parts what presence needs of a client
 * @property {Client} etcd
 * @property {Transport} way
 * @property {Key} namespace
 * @property {Time} time
 * @property {AbortSignal[]} closedBy
 */

/** The path of the stream by which a store keeps a key of presence. */
export const PRESENT = '/v3/kvorum/present';
/**
 * A field of an empty transaction, to detect support for `PRESENT`. Only a store that supports it
 * sends the field back.
 */
export const HAS_PRESENCE = 'kvorum_presence';

/**
 * The default TTL of the lease, outside a page and in one. A page needs a longer TTL, because a
 * hidden tab runs its timers only once a minute.
 */
const [LEASE_SECONDS, PAGE_LEASE_SECONDS] = [15, 120];
/**
 * The error codes after which the client always retries, even before its key was first put.
 * `OutOfRange` means that the store was restored.
 *
 * @type {unknown[]}
 */
const TEMPORARY = [Code.Unavailable, Code.DeadlineExceeded, Code.OutOfRange];
/**
 * Further error codes after which the client retries once its key has been put. They come from
 * limits, proxies, and sockets that were replaced.
 *
 * @type {unknown[]}
 */
const PASSING = [Code.ResourceExhausted, Code.Unknown, Code.Internal, Code.Aborted];

/**
 * @param {Parts} parts
 * @param {Data} key
 * @param {any} value
 * @param {PresenceOptions<any>} options
 * @returns {Promise<Presence>}
 */
export async function present(parts, key, value, options) {
  const { as, signal, ttl = globalThis.document ? PAGE_LEASE_SECONDS : LEASE_SECONDS } = options;
  ttlField({ ttl });
  const retries = new Retries(parts.time, options);
  const keeper = new Keeper(parts, key, as ? as.encode(value) : value, ttl, retries);
  await abortable(keeper.start(signal), signal).catch((error) => {
    keeper.leave().catch(() => {});
    throw error;
  });
  return { signal: keeper.signal, leave: taking('leave', 0, async () => keeper.leave()) };
}

class Keeper {
  #parts;
  #key;
  #value;
  #ttl;
  /**
   * The request for a store. Its ID lets the store replace this presence's old socket by a new one.
   */
  #request;
  #usesSocket = false;
  #hasArrived = false;
  /** @type {string | undefined} */
  #lastLease;
  /**
   * Releases the browser lock that guards `#lastLease`. Other tabs then revoke that lease.
   *
   * @type {(() => void) | undefined}
   */
  #unlockLast;
  /** @type {Lease | undefined} */
  #lease;
  #over = new AbortController();
  #retries;
  #resolve = () => {};
  /** @type {Promise<void> | undefined} */
  #running;
  /** @type {Promise<void> | undefined} */
  #deleting;

  /**
   * @param {Parts} parts
   * @param {Data} key
   * @param {Data} value
   * @param {number} ttl
   * @param {Retries} retries
   */
  constructor(parts, key, value, ttl, retries) {
    this.#parts = parts;
    this.#key = key;
    this.#value = value;
    this.#ttl = ttl;
    const id = crypto.getRandomValues(new Uint32Array(2)).join();
    this.#request = { key: toBase64(key), value: toBase64(value), id };
    this.#retries = retries;
    this.signal = anySignal([this.#over.signal, ...parts.closedBy]);
  }

  /**
   * Resolves when the key is there.
   *
   * @param {AbortSignal} [signal]
   */
  async start(signal) {
    const { etcd, time } = this.#parts;
    const probe = () => etcd.call('kv/txn', { [HAS_PRESENCE]: true }, { signal });
    this.#usesSocket = HAS_PRESENCE in (await repeat(probe, time, { signal }));
    const arrived = new Promise((resolve) => {
      this.#resolve = () => resolve(undefined);
    });
    this.#running = this.#keep();
    await abortable(arrived, this.signal);
  }

  async leave() {
    if (this.signal.aborted) return;
    this.#over.abort(new EtcdError(Code.Canceled, 'this presence has left', { kind: 'Closed' }));
    // Start the deletion synchronously, so that a `close()` right after `leave()` waits for it.
    this.#deleting = this.#delete();
    await Promise.all([this.#deleting, this.#running]);
  }

  async #delete() {
    const { etcd, time } = this.#parts;
    const { key, id } = this.#request;
    if (this.#usesSocket)
      await repeat(() => etcd.call(LEAVE.slice('/v3/'.length), { key, id }), time);
    else if (this.#lease && !this.#lease.signal.aborted) await release(this.#lease, time);
  }

  async #keep() {
    const { way: transport } = this.#parts;
    transport.hold(1);
    while (!this.signal.aborted) {
      let failure;
      try {
        await (this.#usesSocket ? this.#bySocket() : this.#byLease());
      } catch (error) {
        const { code } = Object(error);
        if (this.#usesSocket && code === Code.Unimplemented) this.#usesSocket = false;
        else if (!this.#isTemporary(code) || isKind(error, 'ValueTooLarge'))
          this.#over.abort(error);
        else failure = error;
      }
      await this.#pause(failure);
    }
    transport.hold(-1);
    await this.#deleting?.catch(() => {});
    this.#unlockLast?.();
  }

  /** @param {unknown} code */
  #isTemporary(code) {
    return TEMPORARY.includes(code) || (this.#hasArrived && PASSING.includes(code));
  }

  #onArrival() {
    this.#hasArrived = true;
    this.#retries.succeeded();
    this.#resolve();
  }

  /** Keeps the key by a socket to a store. Rejects when the socket is lost. */
  async #bySocket() {
    const resumes = this.#hasArrived;
    const request = addPrefixes(this.#parts.namespace, PRESENT, { ...this.#request, resumes });
    /** @type {{ end(): unknown } | undefined} */
    let stream;
    const ended = new AbortController();
    const isLost = new Promise((_, lost) => {
      // Close the socket when the user navigates away. The browser would keep it open, and the key
      // present, while the page is in its back/forward cache.
      const hide = () =>
        lost(routine(new EtcdError(Code.Unavailable, 'the page is no longer shown')));
      globalThis.document?.defaultView?.addEventListener('pagehide', hide, ended);
      stream = this.#parts.way.stream(PRESENT, request, { hear: () => this.#onArrival(), lost });
    });
    await abortable(isLost, this.signal).finally(() => {
      ended.abort();
      stream?.end();
    });
  }

  /** Keeps the key by a lease. Resolves when the lease is lost. */
  async #byLease() {
    const { etcd, time, way: transport } = this.#parts;
    const lease = await etcd.lease(this.#ttl, { signal: this.signal });
    this.#lease = lease;
    const signal = anySignal([this.signal, lease.signal]);
    const page = globalThis.document?.defaultView;
    /**
     * Set after `pagehide`. Resolves if the user returns to the page.
     *
     * @type {Promise<unknown> | undefined}
     */
    let shownAgain;
    const hide = () => {
      const options = { once: true, signal: this.signal };
      shownAgain = new Promise((resume) => page?.addEventListener('pageshow', resume, options));
      lease.revoke().catch(() => {});
    };
    page?.addEventListener('pagehide', hide, { signal });
    const unlock = await transport.capabilities.lockPresence?.(lease.id);
    try {
      for (;;) {
        const put = () => this.#put(lease.id, signal);
        const { revision } = await repeat(put, time, { signal, withinMs: Infinity });
        // Release the previous lease only now: if it was still alive, it has kept the key until
        // this put.
        if (this.#lastLease !== lease.id) this.#unlockLast?.();
        [this.#lastLease, this.#unlockLast] = [lease.id, unlock];
        this.#onArrival();
        // `deleted` also returns after a compaction, when the key may still exist.
        await deleted(etcd, this.#key, revision, signal);
        await this.#pause();
      }
    } catch (error) {
      if (!signal.aborted && !isKind(error, 'LeaseNotFound')) throw error;
      if (shownAgain) await abortable(shownAgain, this.signal).catch(() => {});
      else this.#retries.report(this.signal.aborted ? undefined : (lease.signal.reason ?? error));
    } finally {
      if (this.#lastLease !== lease.id) unlock?.();
      if (!lease.signal.aborted) await release(lease, time);
    }
  }

  /**
   * Puts the key. After the first time, it does so only if the key is missing, or still has the
   * previous lease of this presence, which the client had presumed lost.
   *
   * @param {string} lease
   * @param {AbortSignal} signal
   */
  #put(lease, signal) {
    const [{ etcd }, key, last] = [this.#parts, this.#key, this.#lastLease];
    /** @type {Operation[]} */
    const then = [{ put: [key, this.#value, { lease }] }];
    if (!this.#hasArrived) return etcd.txn({ then }, { signal });
    const takeOver = last && last !== lease ? [{ txn: { if: [{ key, lease: last }], then } }] : [];
    return etcd.txn({ if: [{ key, version: 0 }], then, else: takeOver }, { signal });
  }

  /** @param {unknown} [failure] */
  async #pause(failure) {
    const { time } = this.#parts;
    if (this.signal.aborted) return;
    if (!time.isManual) return this.#retries.wait(failure, this.signal);
    this.#retries.report(failure);
    return sleep(0, time, this.signal);
  }
}
