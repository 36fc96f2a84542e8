// Starts and ends the member of a `Host`, in the same way on all platforms.

/** @typedef {import('./host.js').Host} Host */

/**
 * Ends a host for good, and frees the memory of its member.
 *
 * @param {Host} host
 */
export function endHost(host) {
  /** @type {{ free(): void } | null} */ (host.shut())?.free();
  host.close();
}
