// Refuses a request that is far too large before it is copied to a member, whose wasm memory would grow
// for it and never shrink. The member applies the exact limits.

import { Code, EtcdError } from '../client/error.js';

/** More than the largest request of any member, also in JSON. */
const MESSAGE_BYTES = 16 * 1024 * 1024;

/**
 * Returns the error for an encoded request that no member takes.
 *
 * @param {string | Uint8Array} message
 */
export const sizeError = (message) =>
  message.length > MESSAGE_BYTES
    ? new EtcdError(Code.InvalidArgument, 'etcdserver: request is too large')
    : undefined;
