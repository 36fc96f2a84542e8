// The option `ttl` of a put. etcd has no such field, so the request gets a lease before it is sent.
//
//   grant ──► put with the lease ──► refused, or its branch was not taken ──► revoke
//
// The first grant carries the whole write in an extra field. A store then runs all these steps
// itself, so that the write is a single request, and stays in order with the caller's other writes.
// All other servers ignore that field.
//
// A store that has reached its limit of leases refuses the grant. If the keys already have leases,
// the client repeats the grant with `REPLACES`, which the store still accepts.

import { isKind } from './error-kinds.js';
import { shown } from './options.js';
import { hadNoEffect } from './outcome.js';

/** @import { Client, PutOptions } from '../index.js' */

/**
 * A put or a transaction in etcd's JSON. A put has the field `ttl` until it gets its lease.
 *
 * @typedef {{ key?: string, ttl?: number, lease?: string, success?: Operation[], failure?: Operation[] }} Request
 * @typedef {{ request_put?: Request, request_txn?: Request }} Operation
 */

/**
 * A field of a grant that makes a store revoke the lease once its last key is gone. Other servers
 * ignore it.
 */
export const ENDS_WITH_KEYS = 'kvorum_ends_with_keys';
/** A field of such a grant which declares that the new lease replaces other leases of its keys. */
export const REPLACES = 'kvorum_replaces';
/** The field that holds the write in a grant, and the write's response in a store's answer. */
export const WRITE = 'kvorum_write';

/**
 * Checks the option, and returns it as a field of the request.
 *
 * @param {PutOptions} options
 */
export function ttlField({ ttl, lease, ignoreLease }) {
  if (ttl === undefined) return {};
  if (!Number.isSafeInteger(ttl) || ttl < 1) {
    throw new RangeError(`ttl is a whole number of seconds, at least 1, and not ${shown(ttl)}`);
  }
  if (lease || ignoreLease) {
    throw new TypeError(
      `ttl gives a key a new lease, so it excludes ${lease ? 'lease' : 'ignoreLease'}`,
    );
  }
  return { ttl };
}

/**
 * Grants a lease for each distinct `ttl` in the request, replaces each `ttl` by its lease, and
 * calls `send`. Afterwards it revokes the leases that were not used.
 *
 * @param {Pick<Client, 'call'>} etcd
 * @param {Request} request
 * @param {() => Promise<any>} send
 * @param {{ signal?: AbortSignal, isPipelined?: () => boolean }} options
 * @param {{ isStore?: boolean }} [host] what the client knows of its server; without it, the grant
 *   does not carry the write
 */
export async function withLeases(etcd, request, send, { signal, isPipelined }, host) {
  /** @type {Map<number, string>} */
  const leases = new Map();
  // Ignore errors: a lease that could not be revoked has no keys, and expires by itself.
  const revoke = (/** @type {string[]} */ ids) =>
    Promise.allSettled(ids.map((ID) => etcd.call('lease/revoke', { ID }, { signal })));
  let isSent = false;
  try {
    for (const put of putsOf(request)) {
      const { ttl } = put;
      if (ttl === undefined) continue;
      if (!leases.has(ttl)) {
        const sharing = putsOf(request).filter((other) => other.ttl === ttl);
        const offers = host && host.isStore !== false && leases.size === 0;
        // A store that runs the whole write has already tried `REPLACES`. A second attempt from
        // here would put the write out of order.
        const replaced = () => (offers && (host.isStore || isPipelined?.()) ? [] : sharing);
        const granted = await grant(etcd, ttl, replaced, signal, offers ? request : undefined);
        if (offers) host.isStore = WRITE in granted;
        if (WRITE in granted) return granted[WRITE];
        leases.set(ttl, granted.ID);
      }
      put.lease = leases.get(ttl);
      delete put.ttl;
    }
    isSent = true;
    const response = await send();
    const used = putsOf(request, response).map(({ lease }) => lease);
    await revoke([...leases.values()].filter((id) => !used.includes(id)));
    return response;
  } catch (error) {
    // After a timeout the write may have happened, and a revocation would delete its key.
    if (!isSent || (hadNoEffect(error) && !Object(error).unsent))
      await revoke([...leases.values()]);
    throw error;
  }
}

/**
 * @param {Pick<Client, 'call'>} etcd
 * @param {number} ttl
 * @param {() => Request[]} sharing the puts for which this lease may replace another
 * @param {AbortSignal} [signal]
 * @param {Request} [write] the whole write, which a store runs instead of the grant
 */
async function grant(etcd, ttl, sharing, signal, write) {
  const request = { TTL: ttl, [ENDS_WITH_KEYS]: true };
  try {
    return await etcd.call('lease/grant', { ...request, [WRITE]: write }, { signal });
  } catch (error) {
    if (!isKind(error, 'TooManyTtls') || sharing().length === 0) throw error;
    const compare = sharing().map(({ key }) => ({
      key,
      target: 'LEASE',
      result: 'NOT_EQUAL',
      lease: '0',
    }));
    // If the user may not read the keys, report the grant's original error.
    const leased = await etcd.call('kv/txn', { compare }, { signal }).catch(() => undefined);
    signal?.throwIfAborted();
    if (!leased?.succeeded) throw error;
    return etcd.call('lease/grant', { ...request, [REPLACES]: true }, { signal });
  }
}

/**
 * The puts in a request. With its response, only those that were run.
 *
 * @param {Request} request
 * @param {any} [response]
 * @returns {Request[]}
 */
export function putsOf(request, response) {
  if (request.key !== undefined) return [request];
  const { success = [], failure = [] } = request;
  const taken = response?.succeeded ? success : failure;
  return (response ? taken : [...success, ...failure]).flatMap((operation, index) => {
    const inner = operation.request_put ?? operation.request_txn;
    return inner
      ? putsOf(inner, response && (response.responses?.[index]?.response_txn ?? {}))
      : [];
  });
}
