// The protocol of a client's one socket to a store. Its two ends are socket-transport.js and
// cloudflare/store/multiplexer.js.
//
//   client                                        store
//   { session: ID, pieces }                  ──►
//                                            ◄──  { session, now, endsAt,
//                                                   user, pieces, upload, receiptMs, rate }
//   [{ id, path, body, until, acked, paced } ──►
//    | { cancel: id }, …]                    ◄──  [{ id, answer | error } | { progress, clusterId }
//                                                  | { rewatch } | { session }, …]
//
// The store runs requests in order, and keeps a receipt for each write until after `until`, a time
// by the store's clock. Until then, the client resends an unanswered call after a disconnect.
// `acked` is the lowest ID whose answer the client still needs. A `paced` request waits for the
// token's `rate` instead of being refused.
//
// Both sides split large messages (pieces.js). The store announces whether it accepts pieces, and
// acknowledges each with an empty list. `upload` is how much of an unfinished message it has kept
// from the previous socket. `receiptMs` is how far ahead `until` may be, and `user` is a hash of
// the caller's identity (identity.js).

/** The path of the socket. */
export const CHANNEL = '/v3/kvorum/socket';
/** The call that ends a presence at once. */
export const LEAVE = '/v3/kvorum/leave';
/**
 * The response header, `on` or `off`, by which `serveApi` announces whether it offers the socket.
 */
export const OFFER = 'Kvorum-Socket';
/** The calls that the socket carries. None of them waits for another client. */
export const CARRIED =
  /^\/v3\/(kv\/(range|put|deleterange|txn)|lease\/(grant|revoke|keepalive|timetolive)|lock\/unlock|election\/(proclaim|resign)|kvorum\/leave)$/;
/** Matches the calls on the socket that are safe to repeat, and so need no receipt. */
export const IDEMPOTENT = /\/(range|keepalive|timetolive)$/;
/** A call times out after this long without progress, and the store no longer applies it. */
export const DEADLINE_MS = 30_000;
/** The timeout for a write of an interactive client, counted from when it is first sent. */
export const RECEIPT_MS = 10 * 60_000;
/** The most requests in one message, and the most calls in flight. */
export const WINDOW = 200;
/** The reason that a store gives when it closes a socket whose lifetime or token has expired. */
export const EXPIRED = 'it has expired';
