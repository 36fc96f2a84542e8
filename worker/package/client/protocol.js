// The protocol of a client's one socket to a store: channel.js here, and in cloudflare/store.
//
//   client                                        store
//   { session: ID, pieces }                  ──►
//                                            ◄──  { session, now, endsAt,
//                                                   user, pieces, upload, receiptMs, rate }
//   [{ id, path, body, until, acked, paced } ──►
//    | { cancel: id }, …]                    ◄──  [{ id, answer | error } | { progress, clusterId }
//                                                  | { rewatch } | { session }, …]
//
// The store runs requests in order, and keeps a receipt for each write until after `until`, a time by
// its clock. Up to then, a call without an answer is sent again after a break. The client needs no
// answers below the id `acked`. A request that is `paced` waits for the token's `rate`.
//
// Both sides send pieces.js, but the store says whether it takes them, and confirms each with an empty list.
// `upload` is the part of a message that it has from the last socket. `receiptMs` is how far ahead
// `until` may be, and `user` is a hash of identity.js.

export const CHANNEL = '/v3/kvorum/socket';
/** The call that ends a presence at once. */
export const LEAVE = '/v3/kvorum/leave';
/** The header by which `serveApi` says `on` or `off` for the socket. */
export const OFFER = 'Kvorum-Socket';
/** The calls that the socket carries. None of them waits for another client. */
export const CARRIED =
  /^\/v3\/(kv\/(range|put|deleterange|txn)|lease\/(grant|revoke|keepalive|timetolive)|lock\/unlock|election\/(proclaim|resign)|kvorum\/leave)$/;
/** Those of them that need no receipt. */
export const IDEMPOTENT = /\/(range|keepalive|timetolive)$/;
/** The time without progress after which a call fails, and the store does not apply it. */
export const DEADLINE_MS = 30_000;
/** The same for a write of an interactive client, once it is sent. */
export const RECEIPT_MS = 10 * 60_000;
/** The requests in one message, and the calls that are sent without an answer. */
export const WINDOW = 200;
/** The reason with which a store ends a socket at its age, or at that of its token. */
export const EXPIRED = 'it has expired';
