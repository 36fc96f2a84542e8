// Wrappers, fakes and spies of a client, which are declared as a part of `Client`.

import { mock } from 'node:test';

import { connect, number, open } from 'kvorum';
import type * as K from 'kvorum';

import { etcd } from './index.mjs';

export const wrapper: Partial<K.Client> = {
  put: (key, value, options) => etcd.put(key, value, options),
  get: (key, options) => etcd.get(key, options),
  list: (key, options) => etcd.list(key, options),
  delete: (...args) => etcd.delete(...args),
  txn: (txn, options) => etcd.txn(txn, options),
  watch: (key, options) => etcd.watch(key, options),
  live: (key, options) => etcd.live(key, options),
  lock: (name, work, options) => etcd.lock(name, work, options),
  stm: (work) => etcd.stm((tx) => work({ ...tx, get: (key: string) => tx.get(key) as any })),
  namespace: etcd.namespace.bind(etcd),
};

export const taker: Pick<typeof etcd, 'take'> = { take: (key, options) => etcd.take(key, options) };

/** Has the signature that the reference prints. */
export function get<V = string>(key: K.Data, options?: K.GetOptions<never, V>): Promise<K.GetResponse<string, V>> {
  return etcd.get(key, options);
}

const retried = <A extends unknown[], R>(call: (...args: A) => Promise<R>) => (
  (...args: A) => call(...args).catch(() => call(...args)));

export const retrying: Pick<K.Client, 'put' | 'get' | 'delete'> = {
  put: retried(etcd.put), get: retried(etcd.get), delete: retried(etcd.delete),
};

export const functions: [typeof open, typeof connect] = [
  (options) => open({ seed: 1, ...options }), (urls: string | string[]) => connect(urls),
];

const pair = { key: 'a', value: 'b', createRevision: 1, modRevision: 1, version: 1 };
const answer = { revision: 1, kvs: [pair], count: 1, more: false };

export const fake: Pick<K.Client, 'put' | 'get' | 'delete' | 'txn'> = {
  put: async () => ({ revision: 1 }),
  get: async (key) => ({ ...answer, more: key === 'a' }),
  delete: async () => ({ revision: 1, deleted: 1, prevKvs: [pair] }),
  txn: async () => ({ revision: 1, succeeded: true, responses: [] }),
};

export const files: Pick<K.LocalStoreClient, 'backup'> = {
  backup: async () => new ReadableStream<Uint8Array>(),
};

export async function spies(operation: K.Operation) {
  (await retried(etcd.get)('a')).kvs[0].value.trim();
  (await retried(etcd.get)('a', { as: number })).kvs[0].value.toFixed();
  if ('put' in operation) await etcd.put(...operation.put);
  await etcd.get(...(['a', { as: number }] as Parameters<K.Client['get']>));
  mock.method(etcd, 'get', async () => answer).mock.calls[0].arguments[1]?.limit;
  mock.fn(etcd.put).mock.calls[0].arguments[1] satisfies K.Data;
}
