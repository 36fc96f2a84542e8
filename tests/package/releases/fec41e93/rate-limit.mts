// A program for `kvorum/rate-limit`.

import type * as K from 'kvorum';
import { rateLimitStore } from 'kvorum/rate-limit';
import type * as A from 'kvorum/rate-limit';

declare const etcd: K.ExtendedClient;
const done = async () => {};
const hits = { totalHits: 1, resetTime: new Date() };
const fake = {
  localKeys: false,
  prefix: 'a',
  init() {},
  get: async () => undefined,
  increment: async () => hits,
  decrement: done,
  resetKey: done,
  resetAll: done,
};

export const fakes = {
  Hits: hits satisfies A.Hits,
  RateLimitStore: fake satisfies A.RateLimitStore,
  rateLimitStore: (() => fake) satisfies typeof rateLimitStore,
};

export const calls = {
  rateLimitStore: () =>
    [rateLimitStore(etcd), rateLimitStore(etcd, { prefix: 'a' })] satisfies A.RateLimitStore[],
  RateLimitStore: (it: A.RateLimitStore) => ({
    init: it.init({ windowMs: 1 }),
    get: it.get('a') satisfies Promise<A.Hits | undefined>,
    increment: it.increment('a') satisfies Promise<A.Hits>,
    decrement: it.decrement('a') satisfies Promise<void>,
    resetKey: it.resetKey('a') satisfies Promise<void>,
    resetAll: it.resetAll() satisfies Promise<void>,
  }),
};

export const wraps = {
  rateLimitStore: (...args: Parameters<typeof rateLimitStore>) => rateLimitStore(...args),
  RateLimitStore: (it: A.RateLimitStore) =>
    ({
      init: (limiter) => it.init(limiter),
      get: (key) => it.get(key),
      increment: (key) => it.increment(key),
      decrement: (key) => it.decrement(key),
      resetKey: (key) => it.resetKey(key),
      resetAll: () => it.resetAll(),
    }) satisfies Partial<A.RateLimitStore>,
};
