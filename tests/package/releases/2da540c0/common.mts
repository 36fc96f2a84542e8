// The part of this release's program that the programs of later releases build on.

import { connect, json, number } from 'kvorum';
import type * as K from 'kvorum';

import * as before from '../e0f094e/common.mjs';
import { answer, keys, nothing, pair, signal } from '../e0f094e/common.mjs';

export type Point = { x: number };
export const point: K.ValueType<Point> = json;
export const login = { user: 'a', password: 'b' };

const text: K.ValueType<string> = { encode: (value) => value, decode: (value) => value };
const live = { value: [], subscribe: () => () => {}, [Symbol.asyncIterator]: nothing };
const stm = { get: async () => undefined, put() {}, delete() {} };
const certificates = { ca: ['a', new Uint8Array()], cert: 'a', key: new Uint8Array() };
const follow = { ...login, ...certificates, url: ['a'], prefix: 'a' };
const archive = { url: 'a', interval: '5s', keep: '1d', key: 'a', restore: new Date() };

export const fakes = {
  ...before.fakes,
  Shown: ['a', new Uint8Array()] satisfies [K.Shown<false>, K.Shown<true>],
  ValueType: text,
  json: { encode: JSON.stringify, decode: JSON.parse } satisfies typeof json,
  number: { encode: String, decode: Number } satisfies typeof number,
  GetOptions: { ...before.fakes.GetOptions, as: text } satisfies K.GetOptions,
  DeleteOptions: { ...before.fakes.DeleteOptions, as: text } satisfies K.DeleteOptions,
  InviteOptions: { ...before.fakes.InviteOptions, votes: true } satisfies K.InviteOptions,
  Operation: [{ put: ['a', { x: 1 }, { as: point }] }] satisfies K.Operation[],
  LiveOptions: { ...answer, ...keys, as: text, initial: [pair] } satisfies K.LiveOptions,
  Live: live satisfies K.Live,
  StmPutOptions: { lease: '7', as: number } satisfies K.StmPutOptions<number>,
  Stm: stm satisfies K.Stm,
  Client: {
    ...before.fakes.Client,
    stm: async (work) => work(stm),
    live: () => live,
    namespace: () => connect('a'),
  } satisfies Partial<K.Client>,
  FollowOptions: follow satisfies K.FollowOptions,
  ArchiveOptions: archive satisfies K.ArchiveOptions,
  ConnectOptions: {
    ...login, ...certificates, token: 'a', headers: { a: 'b' }, fetch,
  } satisfies K.ConnectOptions,
  OpenOptions: {
    ...before.fakes.OpenOptions, ...login, token: 'a', wasm: new URL('a:'), thread: 'a', follow,
    archive,
  } satisfies K.OpenOptions,
};

export const calls = {
  ...before.calls,
  connect: () => connect('a', fakes.ConnectOptions) satisfies K.Client,
  ValueType: (it: K.ValueType<Point>) => ({
    encode: it.encode({ x: 1 }) satisfies K.Data,
    decode: it.decode('a') satisfies Point,
  }),
  Client: (etcd: K.Client) => ({
    ...before.calls.Client(etcd),
    put: [
      etcd.put('a', 1, { as: number }) satisfies Promise<K.PutResponse<string, number>>,
      etcd.put<Point>('a', { x: 1 }, { as: json }).then(({ prevKv }) => prevKv?.value.x),
      <V,>(value: V) => etcd.put<V>('a', value, { as: json }),
      // @ts-expect-error the value is no point
      etcd.put('a', 'b', { as: point }),
    ],
    get: [
      etcd.get('a', { as: point }) satisfies Promise<K.GetResponse<string, Point>>,
      etcd.get<false, Point>('a', { as: json }).then(({ kvs }) => kvs[0].value.x),
      async <V,>(as: K.ValueType<V>): Promise<V> => (await etcd.get('a', { as })).kvs[0].value,
    ],
    delete: etcd.delete('a', { as: point }) satisfies Promise<K.DeleteResponse<string, Point>>,
    watch: [
      etcd.watch('a', { as: point }) satisfies K.Watch<string, Point | undefined>,
      <V,>(): K.Watch<string, V | undefined> => etcd.watch<V>('a', { as: json }),
    ],
    stm: etcd.stm((tx) => tx.get('a'), { signal }) satisfies Promise<string | undefined>,
    live: [
      etcd.live('a', fakes.LiveOptions) satisfies K.Live,
      etcd.live('a', { as: point }) satisfies K.Live<string, Point>,
    ],
    namespace: etcd.namespace('a') satisfies K.Client,
  }),
  Live: (it: K.Live) => ({
    subscribe: it.subscribe((kvs) => kvs[0].value.trim(), console.error) satisfies () => void,
    [Symbol.asyncIterator]: it[Symbol.asyncIterator]() satisfies
      AsyncIterator<readonly K.KeyValue[]>,
  }),
  Stm: (tx: K.Stm) => ({
    get: tx.get('a', { as: point }) satisfies Promise<Point | undefined>,
    put: [tx.put('a', 'b', { lease: '7' }), tx.put('a', 1, fakes.StmPutOptions)],
    delete: tx.delete('a'),
  }),
};

export const wraps = {
  ...before.wraps,
  connect: ((urls: string | string[], options: K.ConnectOptions = {}) => (
    connect(urls, options))) satisfies typeof connect,
  ValueType: <V,>(it: K.ValueType<V>) => ({
    encode: (value) => it.encode(value), decode: (value) => it.decode(value),
  } satisfies K.ValueType<V>),
  Client: (etcd: K.Client) => ({
    ...before.wraps.Client(etcd),
    put: etcd.put.bind(etcd),
    watch: etcd.watch.bind(etcd),
    stm: (work, options) => etcd.stm(work, options),
    live: (key, options) => etcd.live(key, options),
    namespace: (prefix) => etcd.namespace(prefix),
  } satisfies Partial<K.Client>),
  Live: (it: K.Live) => ({
    value: it.value,
    subscribe: (hear, fail) => it.subscribe(hear, fail),
    async* [Symbol.asyncIterator]() { yield* it; },
  } satisfies K.Live),
  Stm: (tx: K.Stm) => ({
    get: (key, options) => tx.get(key, options),
    put: tx.put.bind(tx),
    delete: (key) => tx.delete(key),
  } satisfies K.Stm),
};

/** A wrapper that repeats the overloads of this release. */
export class Writer implements Pick<K.Client, 'put' | 'watch'> {
  constructor(protected etcd: K.Client) {}

  put<V>(
    key: K.Data, value: V, options: K.PutOptions & { as: K.ValueType<V> },
  ): Promise<K.PutResponse<string, V>>;
  put<B extends boolean = false>(
    key: K.Data, value: K.Data, options?: K.PutOptions<B>,
  ): Promise<K.PutResponse<K.Shown<B>>>;
  put(...args: Parameters<K.Client['put']>): ReturnType<K.Client['put']> {
    return this.etcd.put(...args);
  }

  watch<V>(
    key: K.Data, options: K.WatchOptions & { as: K.ValueType<V> },
  ): K.Watch<string, V | undefined>;
  watch<B extends boolean = false>(key: K.Data, options?: K.WatchOptions<B>): K.Watch<K.Shown<B>>;
  watch(...args: Parameters<K.Client['watch']>): K.Watch<unknown> {
    return this.etcd.watch(...args);
  }
}
