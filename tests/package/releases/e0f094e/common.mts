// The part of this release's program that the programs of later releases build on.

import { Clock, Code, EtcdError, connect, open } from 'kvorum';
import type * as K from 'kvorum';

/** A wrapper for any function, as libraries for retries and tracing declare it. */
export const retried = <A extends unknown[], R>(call: (...args: A) => Promise<R>) => (
  (...args: A) => call(...args).catch(() => call(...args)));

export const { signal } = new AbortController();
export const keys = { prefix: true, fromKey: false, rangeEnd: 'b' };
export const answer = { signal, bytes: false } as const;
export const pair = {
  key: 'a', value: 'b', createRevision: 1, modRevision: 1, version: 1, lease: '7',
};
export async function* nothing() {}

const held = { key: 'a', signal };
const lease = { id: '7', ttl: 5, signal, timeToLive: async () => 5, revoke: async () => {} };
const watch = { ready: Promise.resolve(1), close() {}, [Symbol.asyncIterator]: nothing };
const leadership = { ...held, proclaim: async () => {}, resign: async () => {} };
const member = { id: '1', name: 'a', peerURLs: ['a'], clientURLs: ['a'], isLearner: false };
const status = {
  version: '3', revision: 1, clusterId: '1', memberId: '1', leaderId: '1', isLeader: true,
  dbSize: 1, dbSizeInUse: 1, raftTerm: 1, raftIndex: 1, errors: ['a'],
};
const condition = {
  ...keys, key: 'a', is: '!=', value: 'b', version: 1, createRevision: 1, modRevision: 1, lease,
} satisfies K.Condition;
const operations = [
  { put: ['a', 'b'] }, { put: ['a', new Uint8Array(), { lease, prevKv: true }] },
  { get: 'a' }, { get: ['a', keys] }, { delete: 'a' }, { delete: ['a', keys] }, { txn: {} },
] satisfies K.Operation[];

const client = {
  url: 'http://a',
  put: async () => ({ revision: 1 }),
  get: async () => ({ revision: 1, kvs: [], count: 0, more: false }),
  delete: async () => ({ revision: 1, deleted: 0, prevKvs: [] }),
  txn: async () => ({ revision: 1, succeeded: true, responses: [] }),
  watch: () => watch,
  compact: async (revision) => ({ revision }),
  lease: async (ttl) => ({ ...lease, ttl }),
  lock: async (key, work) => work({ key, signal }),
  campaign: async () => leadership,
  leader: async () => pair,
  async* observe() { yield pair; },
  status: async () => status,
  members: async () => [member],
  invite: async () => 'a link',
  call: async () => ({}),
  close: async () => {},
  [Symbol.asyncDispose]: async () => {},
} satisfies Partial<K.Client>;

export const fakes = {
  Data: ['a', new Uint8Array(), new ArrayBuffer(0)] satisfies K.Data[],
  CallOptions: { signal } satisfies K.CallOptions,
  AnswerOptions: { signal, bytes: true } satisfies K.AnswerOptions<true>,
  KeysOptions: keys satisfies K.KeysOptions,
  KeyValue: pair satisfies K.KeyValue,
  GetOptions: {
    ...answer, ...keys, limit: 1, revision: 1, serializable: true, keysOnly: true, countOnly: true,
    sortBy: 'modify', order: 'ascend', minModRevision: 1, maxModRevision: 1, minCreateRevision: 1,
    maxCreateRevision: 1,
  } satisfies K.GetOptions,
  GetResponse: { revision: 1, kvs: [pair], count: 1, more: false } satisfies K.GetResponse,
  PutOptions: {
    ...answer, lease, prevKv: true, ignoreValue: true, ignoreLease: true,
  } satisfies K.PutOptions,
  PutResponse: { revision: 1, prevKv: pair } satisfies K.PutResponse,
  DeleteOptions: { ...answer, ...keys, prevKv: true } satisfies K.DeleteOptions,
  DeleteResponse: { revision: 1, deleted: 1, prevKvs: [pair] } satisfies K.DeleteResponse,
  Condition: condition,
  Operation: operations,
  Txn: { if: [condition], then: operations, else: operations } satisfies K.Txn,
  TxnResponse: {
    revision: 1, succeeded: true, responses: [{ revision: 1 }],
  } satisfies K.TxnResponse,
  WatchOptions: {
    ...answer, ...keys, revision: 1, prevKv: true, noPut: true, noDelete: true,
  } satisfies K.WatchOptions,
  WatchEvent: { ...pair, type: 'delete', prevKv: pair } satisfies K.WatchEvent,
  Watch: watch satisfies K.Watch,
  Lease: lease satisfies K.Lease,
  LeaseOptions: { signal, keepAlive: false, id: '7' } satisfies K.LeaseOptions,
  QueueOptions: { signal, ttl: 5 } satisfies K.QueueOptions,
  InviteOptions: { signal, uses: 1, seconds: 1, observes: true } satisfies K.InviteOptions,
  Held: held satisfies K.Held,
  Leadership: leadership satisfies K.Leadership,
  Status: status satisfies K.Status,
  Member: member satisfies K.Member,
  Client: client,
  OpenOptions: {
    members: 1, dir: 'a', join: 'a', name: 'a', threads: true, quotaBytes: 1, listen: 'a', seed: 1,
    clock: new Clock(),
  } satisfies K.OpenOptions,
  open: (async () => client as unknown as K.Client) satisfies typeof open,
  connect: (() => client as unknown as K.Client) satisfies typeof connect,
  Clock: { now: () => 0, advance: async () => {} } satisfies Partial<Clock>,
  EtcdError: {
    name: 'a', message: 'a', stack: 'a', cause: 1, code: Code.OutOfRange, compactRevision: 1,
  } satisfies EtcdError,
  Code: {
    Canceled: 1, Unknown: 2, InvalidArgument: 3, DeadlineExceeded: 4, NotFound: 5, AlreadyExists: 6,
    PermissionDenied: 7, ResourceExhausted: 8, FailedPrecondition: 9, Aborted: 10, OutOfRange: 11,
    Unimplemented: 12, Internal: 13, Unavailable: 14, DataLoss: 15, Unauthenticated: 16,
  } satisfies typeof Code,
};

export const calls = {
  open: () => [open(), open(fakes.OpenOptions)] satisfies Promise<K.Client>[],
  connect: () => [connect('a'), connect(['a']), ...['a'].map(connect)] satisfies K.Client[],
  Client: (etcd: K.Client) => ({
    put: [
      etcd.put('a', 'b', fakes.PutOptions) satisfies Promise<K.PutResponse>,
      etcd.put('a', 'b', { bytes: true }) satisfies Promise<K.PutResponse<Uint8Array>>,
      etcd.put<true>('a', 'b', fakes.AnswerOptions) satisfies Promise<K.PutResponse<Uint8Array>>,
      // @ts-expect-error a value is text or bytes
      etcd.put('a', 1),
    ],
    get: [
      etcd.get('a', fakes.GetOptions) satisfies Promise<K.GetResponse>,
      etcd.get<true>('a', fakes.AnswerOptions) satisfies Promise<K.GetResponse<Uint8Array>>,
    ],
    delete: etcd.delete('a', fakes.DeleteOptions) satisfies Promise<K.DeleteResponse>,
    txn: etcd.txn(fakes.Txn, { bytes: true }) satisfies Promise<K.TxnResponse<Uint8Array>>,
    watch: [
      etcd.watch('a', fakes.WatchOptions) satisfies K.Watch,
      etcd.watch('a', { bytes: true }) satisfies K.Watch<Uint8Array>,
      etcd.watch<true>('a', fakes.AnswerOptions) satisfies K.Watch<Uint8Array>,
    ],
    compact: etcd.compact(1, { signal, physical: true }) satisfies Promise<{ revision: number }>,
    lease: etcd.lease(5, fakes.LeaseOptions) satisfies Promise<K.Lease>,
    lock: etcd.lock('a', async ({ key }) => key, fakes.QueueOptions) satisfies Promise<string>,
    campaign: etcd.campaign('a', 'b', fakes.QueueOptions) satisfies Promise<K.Leadership>,
    leader: etcd.leader('a', { signal }) satisfies Promise<K.KeyValue | null>,
    observe: etcd.observe('a', { signal }) satisfies AsyncGenerator<K.KeyValue, void>,
    status: etcd.status({ signal }) satisfies Promise<K.Status>,
    members: etcd.members({ signal }) satisfies Promise<K.Member[]>,
    invite: etcd.invite(fakes.InviteOptions) satisfies Promise<string>,
    call: etcd.call('a', {}, { signal }).then((answer) => answer.header.revision),
    close: etcd.close() satisfies Promise<void>,
    [Symbol.asyncDispose]: etcd[Symbol.asyncDispose]() satisfies PromiseLike<void>,
  }),
  Watch: (it: K.Watch) => ({
    close: it.close(),
    [Symbol.asyncIterator]: it[Symbol.asyncIterator]() satisfies AsyncIterator<K.WatchEvent>,
  }),
  Lease: (it: K.Lease) => ({
    timeToLive: it.timeToLive({ signal }) satisfies Promise<number>,
    revoke: it.revoke() satisfies Promise<void>,
  }),
  Leadership: (it: K.Leadership) => ({
    proclaim: it.proclaim('a', { signal }) satisfies Promise<void>,
    resign: it.resign() satisfies Promise<void>,
  }),
  Clock: (it: Clock) => ({
    now: it.now() satisfies number,
    advance: it.advance(1) satisfies Promise<void>,
  }),
};

export const wraps = {
  open: ((options) => open({ seed: 1, ...options })) satisfies typeof open,
  connect: ((urls) => connect(urls)) satisfies typeof connect,
  Client: (etcd: K.Client) => ({
    txn: (txn, options) => etcd.txn(txn, options),
    compact: (revision, options) => etcd.compact(revision, options),
    lease: (seconds, options) => etcd.lease(seconds, options),
    lock: (name, work, options) => etcd.lock(name, work, options),
    campaign: (name, value, options) => etcd.campaign(name, value, options),
    leader: (name, options) => etcd.leader(name, options),
    observe: (name, options) => etcd.observe(name, options),
    status: (options) => etcd.status(options),
    members: (options) => etcd.members(options),
    invite: (options) => etcd.invite(options),
    call: (path, request, options) => etcd.call(path, request, options),
    close: () => etcd.close(),
    [Symbol.asyncDispose]: () => etcd[Symbol.asyncDispose](),
  } satisfies Partial<K.Client>),
  Watch: (it: K.Watch) => ({
    ready: it.ready,
    close: () => it.close(),
    async* [Symbol.asyncIterator]() { yield* it; },
  } satisfies K.Watch),
  Lease: (it: K.Lease) => ({
    ...it, timeToLive: (options) => it.timeToLive(options), revoke: retried(it.revoke),
  } satisfies K.Lease),
  Leadership: (it: K.Leadership) => ({
    ...it, proclaim: (value, options) => it.proclaim(value, options), resign: retried(it.resign),
  } satisfies K.Leadership),
  Clock: () => new (class extends Clock {
    override now() { return super.now() + 1; }
    override advance(ms: number) { return super.advance(2 * ms); }
  })(),
};
