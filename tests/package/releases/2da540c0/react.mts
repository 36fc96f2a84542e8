// A program for `kvorum/react`.

import type * as K from 'kvorum';
import { useLive } from 'kvorum/react';

import { type Point, point } from './common.mjs';

export const fakes = { useLive: (() => []) satisfies typeof useLive };

export const calls = {
  useLive: (etcd: K.Client | null) => [
    useLive(etcd, 'a') satisfies readonly K.KeyValue[] | undefined,
    useLive(etcd, 'a', { as: point, initial: [] }) satisfies readonly K.KeyValue<string, Point>[],
  ],
};

export const wraps = {
  useLive: <V,>(etcd: K.Client, options: K.LiveOptions<false, V>): V | undefined => (
    useLive(etcd, 'a', options)?.[0].value),
};
