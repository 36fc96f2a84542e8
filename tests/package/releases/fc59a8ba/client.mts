// A program for `kvorum/cloudflare/client`, which has a part of `kvorum/cloudflare`.

import type * as C from 'kvorum/cloudflare';
import * as client from 'kvorum/cloudflare/client';

type Values = 'Code' | 'EtcdError' | 'json' | 'number';
type Functions = 'serveApi' | 'servePage' | 'signToken' | 'store';

export const fakes: Pick<typeof C, Values | Functions> = client;

export const calls = {
  store: (stores: client.Stores) => client.store(stores, 'a') satisfies client.ExtendedStoreClient,
};
