// Locks and elections, made of transactions, watches and leases as etcd's own clients make them: so
// they stand in one queue with `etcdctl lock` and `etcdctl elect`.
//
//   NAME/7c   created at revision 4   ◄── has the lock, or leads
//   NAME/31   created at revision 6   ◄── waits until the key before its own is gone

import { Code, EtcdError } from './error.js';
import { sleep } from './pauses.js';
import { REPEAT_MS, repeat } from './repeat.js';

// Repeats reads through an outage, until the signal of their lease is aborted.
export const whileLeased = (read, signal, time) => repeat(read, time, { signal, withinMs: Infinity });

// Revokes a lease, but neither fails nor hangs: one that is not revoked expires.
export async function release(lease, time, ms = REPEAT_MS) {
  const done = new AbortController();
  await Promise.race([lease.revoke().catch(() => {}), sleep(ms, time, done.signal)]);
  done.abort();
}

export async function firstOf(etcd, prefix, revision, signal) {
  for (;;) {
    const before = await etcd.get(prefix, {
      prefix: true, maxCreateRevision: revision, sortBy: 'create', order: 'descend', limit: 2,
      signal,
    });
    const [own, older] = before.kvs;
    if (own?.createRevision !== revision) throw new EtcdError(Code.NotFound, 'mutex: session is expired');
    if (!older) return;
    await deleted(etcd, older.key, before.revision, signal);
  }
}

// Waits until a key that exists at this revision is deleted, or its history is compacted.
export async function deleted(etcd, key, revision, signal) {
  try {
    // One event is enough: the key is gone.
    for await (const _ of etcd.watch(key, { revision: revision + 1, noPut: true, signal })) break;
  } catch (error) {
    if (error?.compactRevision === undefined) throw error;
  }
}

// Resolves once the key of a lock is gone: the next waiter has the lock then.
export async function keyDeleted(etcd, { key, revision, lease }, time) {
  const { signal } = lease;
  for (let at = revision; ;) {
    await deleted(etcd, key, at, signal);
    const read = await whileLeased(() => etcd.get(key, { signal }), signal, time);
    if (read.kvs[0]?.createRevision !== revision) return;
    at = read.revision;
  }
}

const first = (etcd, name, options) => etcd.get(`${name}/`, {
  ...options, onError: undefined, onRecover: undefined, prefix: true, sortBy: 'create', order: 'ascend', limit: 1,
});

export async function leader(etcd, name, options) {
  const { kvs } = await first(etcd, name, options);
  return kvs[0] ?? null;
}

/** What leaders say, one after the other. */
export async function* observe(etcd, name, options) {
  let told; // what was said last
  const { kvs, revision } = await first(etcd, name, options);
  let [leads] = kvs;
  const events = etcd.watch(`${name}/`, { ...options, prefix: true, revision: revision + 1 });
  try {
    for (;;) {
      // The next leader may have stood since before the last one spoke.
      if (leads && (leads.key !== told?.key || leads.modRevision !== told.modRevision)) {
        told = leads;
        yield leads;
      }
      const { value: event, done } = await events[Symbol.asyncIterator]().next();
      if (done) return;
      // Whoever waits behind the leader changes nothing.
      if (leads && event.key !== leads.key) continue;
      ({ kvs: [leads] } = await first(etcd, name, options));
    }
  } finally {
    events.close();
  }
}
