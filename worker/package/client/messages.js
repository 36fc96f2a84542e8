// From the answers in etcd's JSON to what a caller gets.

import { fromBase64 } from './bytes.js';
import { withText } from './text.js';

/** A pair as callers see it. JSON leaves out what is 0 or empty. */
export function pair(kv, { asBytes, prefixBytes }, first) {
  const [key, value] = [fromBase64(kv.key ?? '').slice(prefixBytes), fromBase64(kv.value ?? '')];
  const shown = {
    ...first,
    key,
    value,
    createRevision: Number(kv.create_revision ?? 0),
    modRevision: Number(kv.mod_revision ?? 0),
    version: Number(kv.version ?? 0),
  };
  // More than a number of JavaScript can hold.
  if (kv.lease && kv.lease !== '0') shown.lease = kv.lease;
  return asBytes ? shown : withText(withText(shown, key, 'key'), value);
}

const revisionOf = (response) => Number(response.header?.revision ?? 0);
const before = (kv, form) => (kv ? { prevKv: pair(kv, form) } : {});

export const getResponse = (response, form) => ({
  revision: revisionOf(response),
  kvs: (response.kvs ?? []).map((kv) => pair(kv, form)),
  count: Number(response.count ?? 0),
  more: response.more ?? false,
});

export const putResponse = (response, form) => ({
  revision: revisionOf(response),
  ...before(response.prev_kv, form),
});

export const deleteResponse = (response, form) => ({
  revision: revisionOf(response),
  deleted: Number(response.deleted ?? 0),
  prevKvs: (response.prev_kvs ?? []).map((kv) => pair(kv, form)),
});

export const txnResponse = (response, form) => ({
  revision: revisionOf(response),
  succeeded: response.succeeded ?? false,
  responses: (response.responses ?? []).map((one) => {
    if (one.response_put) return putResponse(one.response_put, form);
    if (one.response_range) return getResponse(one.response_range, form);
    if (one.response_delete_range) return deleteResponse(one.response_delete_range, form);
    return txnResponse(one.response_txn ?? {}, form);
  }),
});

export const eventOf = (event, form) => Object.assign(
  pair(event.kv, form, { type: event.type === 'DELETE' ? 'delete' : 'put' }),
  before(event.prev_kv, form),
);

export { revisionOf };
