// Finds the lease that a test means, and ends it. As in crates/kvorum/src/testing/fault.rs, a text may
// be decimal, as in JSON, or hexadecimal, as etcdctl prints it.

import { Code, EtcdError } from '../client/error.js';
import { shown } from '../client/options.js';

/**
 * Returns the request that ends a lease. Throws if the argument cannot mean one.
 *
 * @param {any} lease a lease, or its id
 * @returns {(root: import('./root.js').RootSession) => Promise<void>}
 */
export function expiry(lease) {
  const given = lease?.id ?? lease;
  const ids = [...new Set(typeof lease === 'string' ? readings(lease) : exactly(given))].filter(
    (id) => BigInt.asIntN(64, id) === id,
  );
  if (ids.length === 0) {
    throw new TypeError(
      `expireLease takes a lease, or its id as a bigint or a decimal or hexadecimal string, and not ${shown(
        given,
      )}`,
    );
  }
  const missing = () =>
    new EtcdError(
      Code.NotFound,
      `lease ${given} cannot expire: it does not exist, or has ended already`,
    );
  return async (root) => {
    const all = ids.length > 1 ? await root.leaseIds() : ids;
    const found = ids.filter((id) => all.includes(id));
    if (found.length === 0) throw missing();
    if (found.length > 1) {
      throw new RangeError(
        `${given} is the id of one lease in decimal, and of another in hexadecimal: write ${found
          .map((id) => `0x${id.toString(16)}`)
          .join(' or ')}`,
      );
    }
    await root.revokeLease(found[0]).catch((error) => {
      throw error.code === Code.NotFound ? missing() : error;
    });
  };
}

/** @param {unknown} id */
function exactly(id) {
  const isExact = typeof id === 'bigint' || Number.isSafeInteger(id) || typeof id === 'string';
  return isExact && /^-?\d+$/.test(`${id}`) ? [BigInt(`${id}`)] : [];
}

/** @param {string} text */
function readings(text) {
  const digits = /^(?:0x)?([\da-fA-F]+)$/.exec(text)?.[1];
  // Only etcdctl pads an id with zeros.
  return [
    ...(digits ? [BigInt(`0x${digits}`)] : []),
    ...(text.startsWith('0') ? [] : exactly(text)),
  ];
}
