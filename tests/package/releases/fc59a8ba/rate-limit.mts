// A program for `kvorum/rate-limit`.

import type * as K from 'kvorum';
import { rateLimitStore } from 'kvorum/rate-limit';
import type * as A from 'kvorum/rate-limit';
import * as before from '../fec41e93/rate-limit.mjs';

declare const etcd: K.ExtendedClient;

export const fakes = before.fakes;

export const calls = {
  ...before.calls,
  rateLimitStore: () =>
    rateLimitStore((index) => etcd.namespace(index.toFixed()), {
      stores: 2,
      prefix: 'a',
    }) satisfies A.RateLimitStore,
};

export const wraps = before.wraps;
