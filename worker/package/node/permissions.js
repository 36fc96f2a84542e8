// Deno's permissions, for calls that a member can do without.

/**
 * Whether the runtime allows a call. Without the permission, Deno would throw, or stop the program
 * for a question: https://docs.deno.com/runtime/fundamentals/security/
 *
 * @param {{ name: 'read', path: string } | { name: 'sys', kind: string }} permission
 * @returns {boolean}
 */
export function isPermitted(permission) {
  const { Deno } = /** @type {any} */ (globalThis);
  return !Deno?.permissions || Deno.permissions.querySync(permission).state === 'granted';
}
