// Calls of `kvorum` and `kvorum/client`.

import {
  Clock, Code, EtcdError, connect, deleteDirectory, json, leave, number, open, openStore, persistStorage,
  restoreStore, setUser,
} from 'kvorum';
import type * as K from 'kvorum';
import * as small from 'kvorum/client';
import sidecarWasm from 'kvorum/kvorum_sidecar_bg.wasm';
import wasm from 'kvorum/kvorum_worker_bg.wasm';

export interface Job { to: string }
export const job: K.ValueType<Job> = json;
export const login = { user: 'a', password: 'b' };
export const etcd = await open();
const { signal } = new AbortController();
const certificates = { ca: ['a', new Uint8Array()], cert: 'a', key: new Uint8Array() };
const retry = {
  onError: (error) => [error.message, error.code, error.retryAfter?.toFixed(), error.key?.trim()],
  onRecover() {},
} satisfies K.RetryOptions;

export async function opening() {
  const clock = new Clock();
  const options: K.OpenOptions = {
    ...login, members: 3, dir: 'a', threads: true, quotaBytes: 1, listen: 'a', seed: 1, clock, wasm,
    thread: 'a', follow: { ...login, ...certificates, url: ['a'], prefix: 'a' },
    archive: { url: 'a', interval: '5s', keep: '1d', key: 'a', restore: new Date() },
  };
  await using local = await clock.advanceUntil(open(options), 5);
  await clock.advance(clock.now());
  await leave(await open({
    dir: 'a', name: 'a', join: async () => local.invite({ uses: 1, seconds: 1, votes: true }),
    offline: true, interactive: true, persist: false,
    joining: { signal, onProgress: ({ receivedBytes, totalBytes }) => receivedBytes / totalBytes },
  }));

  const store = await openStore({ dir: 'a', history: '7d', compactWhenFull: false, threads: false, sidecarWasm });
  new Response((await store.export({ prefix: 'a', signal })).pipeThrough(new CompressionStream('gzip')));
  await restoreStore({ dir: 'b', backup: await store.backup({ signal }), replace: true });
  await deleteDirectory('a');
  (await persistStorage()) satisfies boolean;

  const access: K.ConnectOptions = { ...login, ...certificates, headers: { a: 'b' }, fetch };
  connect(['a', 'b'], access) satisfies K.Client;
  const token: K.TokenSource = async () => 'a';
  const session: K.SessionTokenSource = async () => null;
  setUser(connect('a', { token, socket: true }), { token: session });
  small.setUser(small.connect('a', { token: session, interactive: true }), null);
}

export async function text() {
  (await etcd.put('a', new ArrayBuffer(0), { ttl: 5, prevKv: true, coalesce: true })) satisfies K.PutResponse;
  const options: K.GetOptions = {
    signal, prefix: true, limit: 1, revision: 1, serializable: true, keysOnly: true, sortBy: 'modify',
    order: 'descend', minModRevision: 1, maxCreateRevision: 1,
  };
  (await etcd.get('a', options)).kvs[0].value.trim();
  (await etcd.get<string>('a')).kvs[0].value.trim();
  (await etcd.delete('a', { rangeEnd: 'b', prevKv: true })) satisfies K.DeleteResponse;
  (await etcd.take('a'))?.trim();
  (await etcd.increment('a', { by: -1, ttl: 5 })).toFixed();
  for await (const pair of etcd.list()) pair satisfies K.KeyValue;
  etcd.list('a', { fromKey: true, pageSize: 1 }).revision?.toFixed();
  const watch = etcd.watch('a', { ...retry, revision: 1, prevKv: true, noPut: true });
  for await (const event of watch) event satisfies K.WatchEvent;
  (await watch.ready).toFixed();
  const live = etcd.live('a', {
    ...retry, initial: [], optimistic: true, last: 5, onEnd: ({ code }) => code?.toFixed(),
    onStatus: ({ connected, pending, state, progress }) => [connected, pending, state, progress?.totalBytes],
  });
  live.subscribe(([pair]) => pair.pending ?? pair.value.trim(), console.error, () => {})();
  await etcd.namespace('a').compact(1, { physical: true });
  (await etcd.call('maintenance/alarm', { action: 'GET' })).alarms;
  return [(await etcd.status()).dbSizeInUse, (await etcd.members())[0].isGuest];
}

export async function bytes(other: Uint8Array) {
  const { kvs: [{ key, value }] } = await etcd.get('a', { bytes: true });
  new Blob([key, value.subarray(1), (await etcd.take('a', { bytes: true }))!]);
  [value].push(other);
  for await (const pair of etcd.list('a', { bytes: true })) new Response(pair.value);
  for await (const event of etcd.watch('a', { bytes: true })) new Response(event.value);
  etcd.live('a', { bytes: true }) satisfies K.Live<Uint8Array>;
  (await etcd.get('a', { bytes: true, as: job })) satisfies K.GetResponse<Uint8Array, Job>;
  await etcd.stm(async (tx) => (await tx.get('a', { bytes: true }))?.byteLength);
  (await etcd.txn({}, { bytes: true })) satisfies K.TxnResponse<Uint8Array>;
}

export async function values(options: K.GetOptions<never, Job>) {
  (await etcd.put<Job>('a', { to: 'b' }, { as: json })).prevKv?.value.to;
  (await etcd.get<Job>('a', { as: json })).kvs[0].value.to;
  (await etcd.get('a', options)).kvs[0].value.to;
  // @ts-expect-error a type of values needs the option `as`
  await etcd.get<Job>('a');
  (await etcd.get('a', { as: number })).kvs[0].value.toFixed();
  (await etcd.delete<Job>('a', { as: json })).prevKvs[0].value.to;
  (await etcd.take<Job>('a', { as: json }))?.to;
  etcd.list<Job>('a', { as: json }) satisfies K.Listing<string, Job>;
  etcd.watch<Job>('a', { as: json }) satisfies K.Watch<string, Job | undefined>;
  etcd.live<Job>('a', { as: json, initial: [] }) satisfies K.Live<string, Job>;
  return async <V,>(as: K.ValueType<V>): Promise<V> => (await etcd.get('a', { as })).kvs[0].value;
}

export async function transactions(lease: K.Lease) {
  const then: K.Operation[] = [
    { put: ['a', 'b', { lease }] }, { put: ['a', { to: 'b' }, { as: job, ttl: 5 }] }, { get: 'a' },
    { get: ['a', { prefix: true }] }, { delete: ['a', { prevKv: true }] }, { txn: {} },
  ];
  const txn: K.Txn = { if: [{ key: 'a', is: '!=', version: 0 }], then, else: then };
  for (const answer of (await etcd.txn(txn)).responses) if ('kvs' in answer) answer.kvs[0].value.trim();
  (await etcd.stm(async (tx) => {
    tx.put('a', (await tx.get('a')) ?? '', { lease });
    tx.put('a', (await tx.get('a', { as: number })) ?? 0, { as: number });
    tx.delete('a');
    return tx.get<Job>('a', { as: json });
  }, { signal }))?.to;
}

export async function leasesAndLocks() {
  const lease = await etcd.resumeLease((await etcd.lease(5, { keepAlive: false })).id);
  (await lease.timeToLive()).toFixed();
  await lease.revoke();
  await (await etcd.present('a', { to: 'b' }, { ...retry, as: job, ttl: 5 })).leave();
  (await etcd.lock('a', async ({ key, signal }) => signal.aborted || key, { ttl: 5 })) satisfies true | string;
  const lock = await etcd.resumeLock('a', (await etcd.acquire('a', { ttl: 5 })).id);
  await etcd.txn({ if: [lock.held] });
  await lock.release();
  const waiting: K.LockOptions = { signal, ttl: 5, value: 'a' };
  const attempt: K.LockAttempt<string> = await etcd.tryLock('a', ({ key }) => key, waiting);
  if (attempt.acquired) attempt.result.trim();
  await (await etcd.tryAcquire('a', waiting))?.release();
  (await etcd.holder('a', { signal }))?.value.trim();
  const leadership = await etcd.campaign('a', 'b', { signal });
  await leadership.proclaim('c');
  await leadership.resign();
  (await etcd.leader('a'))?.value.trim();
  for await (const { value } of etcd.observe('a')) value.trim();
}

export function errors(error: unknown) {
  if (!(error instanceof EtcdError)) return undefined;
  const isKnown = error.code === Code.OutOfRange || error.kind === 'Compacted' || error.kind === 'LockLost';
  return [isKnown, error.compactRevision, error.retryAfter, error.reason?.trim(), error.notApplied];
}
