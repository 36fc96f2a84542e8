// Determines from an error whether its write certainly had no effect, or may have been applied.

import { REFUSAL_CODES, REFUSAL_KINDS, UNCERTAIN_KINDS } from '../generated/outcomes.js';
import { REMOVALS, isKind } from './error-kinds.js';
import { Code, EtcdError } from './error.js';

/**
 * Rust has the answer for the errors of members, relays and etcd. This adds those that only scripts
 * raise.
 *
 * @param {any} error
 */
export const hadNoEffect = (error) =>
  error instanceof EtcdError &&
  (Object(error).notApplied ??
    (Object(error).unsent ||
      isKind(error, 'NotWritten', 'Overloaded') ||
      // A guest that has ended refuses new calls with `Aborted`. Calls that were already in flight
      // fail with another code.
      (error.code === Code.Aborted && isKind(error, ...REMOVALS, 'ClusterReplaced')) ||
      REFUSAL_KINDS.includes(error.kind) ||
      (REFUSAL_CODES.includes(error.code) && !UNCERTAIN_KINDS.includes(error.kind))));

/**
 * Throws the error of a call over HTTP. A runtime, a proxy or the caller's `fetch` may have sent it
 * twice, and a failover between the two refuses the copy of a write that was applied.
 *
 * @param {any} error
 */
export function doubtRefusal(error) {
  const isOfFailover = REFUSAL_KINDS.includes(error?.kind) && !isKind(error, 'Offline');
  throw isOfFailover ? withOutcome(error, false) : error;
}

/**
 * Whether a write was refused for a temporary reason, so that a retry may succeed.
 *
 * @param {unknown} error
 */
export const isTransientRefusal = (error) =>
  isKind(error, 'RateLimited', 'TooManyRequests', 'Overloaded', 'NoToken');

/**
 * Returns a copy of an error with the field `notApplied`. It copies, because one error may fail
 * several writes with different outcomes.
 *
 * @param {any} error
 * @param {boolean} notApplied
 */
export function withOutcome(error, notApplied) {
  if (!(error instanceof EtcdError)) return error;
  const copy = new EtcdError(error.code, error.message, Object(error));
  return Object.assign(copy, error, { stack: error.stack, notApplied });
}

/**
 * The error for a write that got no answer, and so may have been applied.
 *
 * @param {string} reason
 */
export function unknownOutcome(reason) {
  const text = `${reason}; the write may have been applied`;
  return withOutcome(new EtcdError(Code.Unavailable, text, { kind: 'NoAnswer' }), false);
}
