// A program for the first release, whose methods each have one signature.

import { mock } from 'node:test';

import type * as K from 'kvorum';

import * as common from './common.mjs';

export { calls, fakes } from './common.mjs';

type Shown<B extends boolean> = B extends true ? Uint8Array : string;
type Keys = Pick<K.Client, 'put' | 'get' | 'delete' | 'watch'>;

export const wraps = {
  ...common.wraps,
  Client: (etcd: K.Client) => ({
    ...common.wraps.Client(etcd),
    put: (key, value, options) => etcd.put(key, value, options),
    get: (key, options) => etcd.get(key, options),
    delete: (key, options) => etcd.delete(key, options),
    watch: (key, options) => etcd.watch(key, options),
  } satisfies Partial<K.Client>),
};

export const spread = (etcd: K.Client): Keys => ({
  put: (...args) => etcd.put(...args),
  get: (...args) => etcd.get(...args),
  delete: (...args) => etcd.delete(...args),
  watch: (...args) => etcd.watch(...args),
});

export const bound = (etcd: K.Client): Keys => ({
  put: etcd.put.bind(etcd),
  get: etcd.get.bind(etcd),
  delete: etcd.delete.bind(etcd),
  watch: etcd.watch.bind(etcd),
});

export const retrying = (etcd: K.Client): Omit<Keys, 'watch'> => ({
  put: common.retried(etcd.put),
  get: common.retried(etcd.get),
  delete: common.retried(etcd.delete),
});

/** A wrapper that repeats the signatures of this release. */
export class Logged implements Keys {
  constructor(private etcd: K.Client) {}

  put<B extends boolean = false>(
    key: K.Data, value: K.Data, options?: K.PutOptions<B>,
  ): Promise<K.PutResponse<Shown<B>>> {
    return this.etcd.put(key, value, options);
  }

  get<B extends boolean = false>(
    key: K.Data, options?: K.GetOptions<B>,
  ): Promise<K.GetResponse<Shown<B>>> {
    return this.etcd.get(key, options);
  }

  delete<B extends boolean = false>(
    key: K.Data, options?: K.DeleteOptions<B>,
  ): Promise<K.DeleteResponse<Shown<B>>> {
    return this.etcd.delete(key, options);
  }

  watch<B extends boolean = false>(key: K.Data, options?: K.WatchOptions<B>): K.Watch<Shown<B>> {
    return this.etcd.watch(key, options);
  }
}

export async function spies(etcd: K.Client, operation: K.Operation) {
  const { kvs } = await common.retried(etcd.get)('a');
  kvs[0].value.split(',').map((part) => part.trim());
  (await common.retried(etcd.put)('a', 'b')).revision satisfies number;
  if ('put' in operation) await etcd.put(...operation.put);
  await etcd.put.call(etcd, 'a', 'b', { prevKv: true });
  mock.method(etcd, 'put').mock.calls[0].arguments[1] satisfies K.Data;
  mock.method(etcd, 'get', async () => common.fakes.GetResponse);
  mock.fn(etcd.delete).mock.calls[0].arguments[1]?.prevKv satisfies boolean | undefined;
  mock.fn(etcd.watch).mock.calls[0].result?.close();
}
