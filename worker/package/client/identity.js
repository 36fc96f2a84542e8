// Who a caller of a store is. A client sends no write under another identity than it was made with.

import { keyFromBase64 } from './keys.js';

/** The claims that name a user. */
const NAMES = ['user', 'userId', 'username', 'uid', 'sub', 'email'];

/**
 * If the claims do not name the user, any other claims or rights may be those of somebody else.
 *
 * @param {{ store?: string, prefix?: string, access?: string, readPrefix?: string, claims?: any }} caller
 * @param {unknown[]} more further signs of the user
 */
export function identityOf({ store, prefix = '', access, readPrefix, claims }, ...more) {
  const names = NAMES.map((name) => claims?.[name]);
  const user = names.some(Boolean) ? names : [claims, access, readPrefix, more];
  return JSON.stringify([store, prefix, user]);
}

/** The identity in a JSON Web Token, also in one of etcd or a proxy; none for other tokens. @param {any} token */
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
