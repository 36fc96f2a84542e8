// A program for `kvorum/cloudflare`.

import { ownStore, signToken, store } from 'kvorum/cloudflare';
import type * as C from 'kvorum/cloudflare';
import * as main from './index.mjs';
import * as before from '../3a1c10af/cloudflare.mjs';

const client = { ...before.fakes.StoreClient, ...main.fakes.ExtendedClient };
const limits = { valueBytes: 1, writesPerSecond: 1, holder: 'a' };

export const fakes = {
  ...before.fakes,
  StoreOptions: { ...before.fakes.StoreOptions, compactWhenFull: true } satisfies C.StoreOptions,
  TokenLimits: limits satisfies C.TokenLimits,
  ExtendedStoreClient: client satisfies C.ExtendedStoreClient,
  ownStore: (() => client) satisfies typeof ownStore,
};

export const calls = {
  ...before.calls,
  store: () => store(fakes.Stores, 'a') satisfies C.ExtendedStoreClient,
  ownStore: (it: before.Rooms) =>
    ownStore(it, { name: 'a', user: 'a', password: 'b' }) satisfies C.ExtendedClient,
  signToken: () => signToken('a', { store: 'a', access: 'write', ttl: 5, limits }),
  ExtendedStoreClient: (it: C.ExtendedStoreClient) => ({
    ...before.calls.StoreClient(it),
    ...main.calls.ExtendedClient(it),
    restoreArchive: it.restoreArchive({ during: new Date() }),
  }),
};

export const wraps = {
  ...before.wraps,
  ownStore: ((object, options) => ownStore(object, options)) satisfies typeof ownStore,
  ExtendedStoreClient: (it: C.ExtendedStoreClient) =>
    ({
      ...before.wraps.StoreClient(it),
      ...main.wraps.ExtendedClient(it),
    }) satisfies C.ExtendedStoreClient,
};
