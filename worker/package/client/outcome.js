// Determines from an error whether its write certainly had no effect, or may have been applied.

import { REMOVALS, isKind } from './error-kinds.js';
import { Code, EtcdError } from './error.js';

/**
 * The error codes which mean that a request had no effect. The exception is a request that was
 * applied, and whose answer was then refused, for example for its size.
 *
 * @type {number[]}
 */
const REFUSALS = [
  Code.InvalidArgument,
  Code.NotFound,
  Code.PermissionDenied,
  Code.ResourceExhausted,
  Code.FailedPrecondition,
  Code.OutOfRange,
  Code.Unimplemented,
  Code.Unauthenticated,
];

/** @param {any} error */
export const hadNoEffect = (error) =>
  error instanceof EtcdError &&
  (Object(error).notApplied ??
    (Object(error).unsent ||
      isKind(error, 'Offline', 'NotWritten', 'Overloaded') ||
      // A guest that has ended refuses new calls with `Aborted`. Calls that were already in flight
      // fail with another code.
      (error.code === Code.Aborted && isKind(error, ...REMOVALS, 'ClusterReplaced')) ||
      (REFUSALS.includes(error.code) &&
        !isKind(error, 'AppliedWithoutAnswer', 'MessageTooLarge'))));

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
