// Identifies the caller of a store, so that a client never sends a write as a different user than
// the one who made it.

import { keyFromBase64 } from './keys.js';

/** The claims that name a user. */
const NAMES = ['user', 'userId', 'username', 'uid', 'sub', 'email'];

/**
 * Returns a string that identifies a caller. If no claim names the user, it includes all claims and
 * rights, because any change in them could mean another user.
 *
 * @param {{ store?: string, prefix?: string, access?: string, readPrefix?: string, claims?: any }} caller
 * @param {unknown[]} more further values that distinguish users
 */
export function identityOf({ store, prefix = '', access, readPrefix, claims }, ...more) {
  const names = NAMES.map((name) => claims?.[name]);
  const user = names.some(Boolean) ? names : [claims, access, readPrefix, more];
  return JSON.stringify([store, prefix, user]);
}

/**
 * Returns the identity in a JSON Web Token, which may also come from etcd or a proxy. Returns
 * undefined for other kinds of tokens.
 *
 * @param {any} token
 */
export function identityInToken(token) {
  try {
    const payload = JSON.parse(keyFromBase64(token.split('.')[1]));
    const { sub: store, kvorum_read_prefix: readPrefix, kvorum_claims: claims } = payload;
    const caller = { ...payload, store, readPrefix, claims };
    return identityOf(caller, payload.kvorum_limits?.holder, payload.username);
  } catch {
    return undefined;
  }
}
