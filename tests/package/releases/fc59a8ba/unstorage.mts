// A program for `kvorum/unstorage`.

import type * as K from 'kvorum';
import { driver } from 'kvorum/unstorage';
import type * as A from 'kvorum/unstorage';
import * as before from '../fec41e93/unstorage.mjs';

declare const etcd: K.ExtendedClient;

export const fakes = {
  ...before.fakes,
  Driver: {
    ...before.fakes.Driver,
    getItems: async (items) => items.map(({ key }) => ({ key, value: null })),
    setItems: async () => {},
  } satisfies A.Driver,
};

export const calls = {
  ...before.calls,
  driver: () =>
    driver((index) => etcd.namespace(index.toFixed()), {
      stores: 2,
      prefix: 'a',
    }) satisfies A.Driver,
};

export const wraps = before.wraps;
