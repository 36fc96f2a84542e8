// The option `ttl` of a put. etcd has no such field, so the request gets a lease before it is sent.
//
//   grant ──► put with the lease ──► refused, or its branch was not taken ──► revoke
//
// A store at its cap refuses the grant. It is repeated as a replacement if the keys have leases already.

import { Code, EtcdError } from './error.js';
import { shown } from './options.js';

/**
 * A put or a transaction in etcd's JSON. A put has the field `ttl` until it gets its lease.
 *
 * @typedef {{ key?: string, ttl?: number, lease?: string, success?: Operation[], failure?: Operation[] }} Request
 * @typedef {{ request_put?: Request, request_txn?: Request }} Operation
 */

/** The field of a grant by which a store ends the lease with its last key. All others ignore it. */
export const ENDS_WITH_KEYS = 'kvorum_ends_with_keys';
/** The field of such a grant which says that its keys give up other leases. */
export const REPLACES = 'kvorum_replaces';
/** Part of the refusal of a store at its cap, also in crates/member/node/src/running/writes.rs. */
export const AT_CAP = 'takes no more keys with a ttl';

/** @type {number[]} The codes of requests that had no effect. */
const REFUSALS = [
  Code.InvalidArgument,
  Code.NotFound,
  Code.PermissionDenied,
  Code.ResourceExhausted,
  Code.FailedPrecondition,
  Code.OutOfRange,
  Code.Unauthenticated,
];
// A member says this, with one of these codes, if only its answer was too large.
const APPLIED = 'the write was applied';

/**
 * Checks the option, and returns it as a field of the request.
 *
 * @param {import('../index.js').PutOptions} options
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

/** @param {Request} request */
export const hasTtl = (request) => puts(request).some(({ ttl }) => ttl !== undefined);

/**
 * Grants a lease for each distinct `ttl` in the request, puts it in its place, and calls `send`.
 *
 * @param {Pick<import('../index.js').Client, 'call'>} etcd
 * @param {Request} request
 * @param {() => Promise<any>} send
 * @param {import('../index.js').CallOptions} options
 */
export async function withLeases(etcd, request, send, { signal }) {
  /** @type {Map<number, string>} */
  const leases = new Map();
  // A lease that cannot be revoked has no keys, and expires by itself.
  const revoke = (/** @type {string[]} */ ids) =>
    Promise.allSettled(ids.map((ID) => etcd.call('lease/revoke', { ID }, { signal })));
  let isSent = false;
  try {
    for (const put of puts(request)) {
      const { ttl } = put;
      if (ttl === undefined) continue;
      if (!leases.has(ttl)) {
        const sharing = puts(request).filter((other) => other.ttl === ttl);
        leases.set(ttl, (await grant(etcd, ttl, sharing, signal)).ID);
      }
      put.lease = leases.get(ttl);
      delete put.ttl;
    }
    isSent = true;
    const response = await send();
    const used = puts(request, response).map(({ lease }) => lease);
    await revoke([...leases.values()].filter((id) => !used.includes(id)));
    return response;
  } catch (error) {
    // After a timeout the write may have happened, and a revocation would delete its key.
    if (!isSent || isRefusal(error)) await revoke([...leases.values()]);
    throw error;
  }
}

/** Whether a store has refused a `ttl` because it has too many leases. @param {unknown} error */
export const isAtCap = (error) => error instanceof Error && error.message.includes(AT_CAP);

/**
 * @param {Pick<import('../index.js').Client, 'call'>} etcd
 * @param {number} ttl
 * @param {Request[]} sharing the puts that get the lease
 * @param {AbortSignal} [signal]
 */
async function grant(etcd, ttl, sharing, signal) {
  const request = { TTL: ttl, [ENDS_WITH_KEYS]: true };
  try {
    return await etcd.call('lease/grant', request, { signal });
  } catch (error) {
    if (!isAtCap(error)) throw error;
    const compare = sharing.map(({ key }) => ({
      key,
      target: 'LEASE',
      result: 'NOT_EQUAL',
      lease: '0',
    }));
    // A user who may not read the keys gets the first refusal.
    const leased = await etcd.call('kv/txn', { compare }, { signal }).catch(() => undefined);
    signal?.throwIfAborted();
    if (!leased?.succeeded) throw error;
    return etcd.call('lease/grant', { ...request, [REPLACES]: true }, { signal });
  }
}

/** @param {unknown} error */
const isRefusal = (error) =>
  error instanceof EtcdError && REFUSALS.includes(error.code) && !error.message.includes(APPLIED);

/**
 * The puts in a request. With its response, only those that were run.
 *
 * @param {Request} request
 * @param {any} [response]
 * @returns {Request[]}
 */
function puts(request, response) {
  if (request.key !== undefined) return [request];
  const { success = [], failure = [] } = request;
  const taken = response?.succeeded ? success : failure;
  return (response ? taken : [...success, ...failure]).flatMap((operation, index) => {
    const inner = operation.request_put ?? operation.request_txn;
    return inner ? puts(inner, response && (response.responses?.[index]?.response_txn ?? {})) : [];
  });
}
