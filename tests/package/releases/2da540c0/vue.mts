// A program for `kvorum/vue`.

import type * as K from 'kvorum';
import { useLive } from 'kvorum/vue';
import { ref, shallowRef } from 'vue';

import { point } from './common.mjs';

export const fakes = { useLive: (() => shallowRef([])) satisfies typeof useLive };

export const calls = {
  useLive: (etcd: K.Client | null) => [
    useLive(ref(etcd), () => 'a').value satisfies readonly K.KeyValue[] | undefined,
    useLive(etcd, 'a', { as: point, initial: [] }).value[0].value.x satisfies number,
  ],
};

export const wraps = {
  useLive: <V,>(etcd: K.Client, options: K.LiveOptions<false, V>): V | undefined => (
    useLive(etcd, 'a', options).value?.[0].value),
};
