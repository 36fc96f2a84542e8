// A program for the release whose `get` and `delete` have one signature, with the option `as`.

import { mock } from 'node:test';

import { number } from 'kvorum';
import type * as K from 'kvorum';

import { retried } from '../e0f094e/common.mjs';
import * as common from './common.mjs';

export { calls, fakes } from './common.mjs';

type Keys = Pick<K.Client, 'get' | 'delete'>;

export const wraps = {
  ...common.wraps,
  Client: (etcd: K.Client) => ({
    ...common.wraps.Client(etcd),
    get: (key, options) => etcd.get(key, options),
    delete: (key, options) => etcd.delete(key, options),
  } satisfies Partial<K.Client>),
};

export const spread = (etcd: K.Client): Keys => ({
  get: (...args) => etcd.get(...args),
  delete: (...args) => etcd.delete(...args),
});

export const retrying = (etcd: K.Client): Keys => (
  { get: retried(etcd.get), delete: retried(etcd.delete) });

/** A wrapper that repeats the signatures of this release. */
export class Logged extends common.Writer implements Keys {
  get<B extends boolean = false, V = K.Shown<B>>(
    key: K.Data, options?: K.GetOptions<B, V>,
  ): Promise<K.GetResponse<K.Shown<B>, V>> {
    return this.etcd.get(key, options);
  }

  delete<B extends boolean = false, V = K.Shown<B>>(
    key: K.Data, options?: K.DeleteOptions<B, V>,
  ): Promise<K.DeleteResponse<K.Shown<B>, V>> {
    return this.etcd.delete(key, options);
  }
}

/** A fake that decodes its one value with the caller's type. */
export const decoding: K.Client['get'] = async (_, options) => {
  const pair = { ...common.fakes.KeyValue, key: 'a' as never, value: options!.as!.decode('1') };
  return { ...common.fakes.GetResponse, kvs: [pair] };
};

export async function spies(etcd: K.Client) {
  (await retried(etcd.get)('a', { as: number })).kvs[0].value.toFixed();
  (await retried(etcd.delete)('a', { as: common.point })).prevKvs[0].value.x satisfies number;
  const request: Parameters<K.Client['get']> = ['a', { as: number }];
  await etcd.get(...request);
  await etcd.get.call(etcd, 'a', { as: number });
  await etcd.delete.apply(etcd, ['a', { as: number }]);
  mock.method(etcd, 'get').mock.calls[0].arguments[1]?.as?.decode('1');
  const counted = { ...common.fakes.GetResponse, kvs: [{ ...common.fakes.KeyValue, value: 1 }] };
  return counted satisfies Awaited<ReturnType<K.Client['get']>>;
}
