// A program for `kvorum/svelte`.

import type * as K from 'kvorum';
import { type Store, live } from 'kvorum/svelte';

import { point } from './common.mjs';

const store = { subscribe: () => () => {} };

export const fakes = {
  Store: store satisfies Store<string>,
  live: (() => store) satisfies typeof live,
};

export const calls = {
  Store: (it: Store<string>) => ({ subscribe: it.subscribe((text) => text.trim())() }),
  live: (etcd: K.Client | null) => [
    live(etcd, 'a') satisfies Store<readonly K.KeyValue[] | undefined>,
    live(etcd, 'a', { as: point, initial: [] }).subscribe((kvs) => kvs[0].value.x),
  ],
};

export const wraps = {
  Store: <T,>(it: Store<T>) => ({ subscribe: (run) => it.subscribe(run) } satisfies Store<T>),
  live: <V,>(etcd: K.Client, options: K.LiveOptions<false, V>) => (
    live(etcd, 'a', options) satisfies Store<readonly K.KeyValue<string, V>[] | undefined>),
};
