// A program for the release with `list`, whose `get` and `delete` have two overloads.

import { mock } from 'node:test';

import { Clock, connect } from 'kvorum';
import type * as K from 'kvorum';

import * as before from '../2da540c0/common.mjs';
import { type Point, point } from '../2da540c0/common.mjs';
import { answer, keys, nothing, retried } from '../e0f094e/common.mjs';

type Keys = Pick<K.Client, 'get' | 'delete'>;

const listing = { revision: undefined, [Symbol.asyncIterator]: nothing };

export const fakes = {
  ...before.fakes,
  ListOptions: {
    ...answer, ...keys, as: point, revision: 1, keysOnly: true, pageSize: 1,
  } satisfies K.ListOptions<false, Point>,
  Listing: listing satisfies K.Listing,
  PutOptions: { ...before.fakes.PutOptions, ttl: 5 } satisfies K.PutOptions,
  StmPutOptions: { ...before.fakes.StmPutOptions, ttl: 5 } satisfies K.StmPutOptions<number>,
  TypedOperation: before.fakes.Operation satisfies K.TypedOperation[],
  TypedTxn: { then: before.fakes.Operation } satisfies K.TypedTxn,
  Client: { ...before.fakes.Client, list: () => listing } satisfies Partial<K.Client>,
  Clock: {
    ...before.fakes.Clock, advanceUntil: async (promise) => promise,
  } satisfies Partial<Clock>,
};

export const calls = {
  ...before.calls,
  connect: (options?: K.ConnectOptions) => connect('a', options) satisfies K.Client,
  Client: (etcd: K.Client) => ({
    ...before.calls.Client(etcd),
    put: (operation: K.Operation) => 'put' in operation && etcd.put(...operation.put),
    list: [
      etcd.list() satisfies K.Listing,
      etcd.list('a', { bytes: true }) satisfies K.Listing<Uint8Array>,
      etcd.list('a', fakes.ListOptions) satisfies K.Listing<string, Point>,
    ],
  }),
  Listing: (it: K.Listing) => ({
    [Symbol.asyncIterator]: it[Symbol.asyncIterator]() satisfies AsyncIterator<K.KeyValue>,
  }),
  Clock: (it: Clock) => ({
    ...before.calls.Clock(it),
    advanceUntil: it.advanceUntil(Promise.resolve(1), 5) satisfies Promise<number>,
  }),
};

export const wraps = {
  ...before.wraps,
  Client: (etcd: K.Client) => ({
    ...before.wraps.Client(etcd),
    get: etcd.get.bind(etcd),
    delete: etcd.delete.bind(etcd),
    list: (key, options) => etcd.list(key, options),
  } satisfies Partial<K.Client>),
  Listing: (it: K.Listing) => ({
    revision: it.revision, async* [Symbol.asyncIterator]() { yield* it; },
  } satisfies K.Listing),
  Clock: () => new (class extends Clock {
    override now() { return super.now() + 1; }
    override advance(ms: number) { return super.advance(2 * ms); }
    override advanceUntil<T>(promise: PromiseLike<T>) { return super.advanceUntil(promise, 5); }
  })(),
};

/** A wrapper with the types of the last overloads. */
export const derived = (etcd: K.Client): Keys => ({
  get: (...args: Parameters<Keys['get']>): ReturnType<Keys['get']> => etcd.get(...args),
  delete: (...args: Parameters<Keys['delete']>): ReturnType<Keys['delete']> => etcd.delete(...args),
});

export const retrying = (etcd: K.Client): Keys => (
  { get: retried(etcd.get), delete: retried(etcd.delete) });

/** A wrapper that repeats both overloads of `get`, and only the last one of `delete`. */
export class Logged extends before.Writer implements Keys {
  get<B extends boolean = false, V = K.Shown<B>>(
    key: K.Data, options?: K.GetOptions<B, V>,
  ): Promise<K.GetResponse<K.Shown<B>, V>>;
  get<B extends boolean = false>(
    key: K.Data, options?: K.GetOptions<B>,
  ): Promise<K.GetResponse<K.Shown<B>>>;
  get(key: K.Data, options?: K.GetOptions<boolean, unknown>) {
    return this.etcd.get(key, options);
  }

  delete<B extends boolean = false>(
    key: K.Data, options?: K.DeleteOptions<B>,
  ): Promise<K.DeleteResponse<K.Shown<B>>> {
    return this.etcd.delete(key, options);
  }
}

/** A fake with fixed answers in text. */
export const canned: Keys = {
  get: async () => fakes.GetResponse,
  delete: async () => fakes.DeleteResponse,
};

export function spies(etcd: K.Client, read: Awaited<ReturnType<K.Client['get']>>) {
  read.kvs[0].value satisfies string | Uint8Array;
  mock.method(etcd, 'get').mock.calls[0].arguments[1]?.limit satisfies number | undefined;
  mock.method(etcd, 'list', () => listing);
  mock.fn(etcd.put).mock.calls[0].arguments[2]?.ttl satisfies number | undefined;
}
