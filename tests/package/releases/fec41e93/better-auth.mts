// A program for `kvorum/better-auth`.

import type * as K from 'kvorum';
import { secondaryStorage } from 'kvorum/better-auth';
import type * as A from 'kvorum/better-auth';

declare const etcd: K.ExtendedClient;
const done = async () => {};
const fake = {
  get: async () => null,
  getAndDelete: async () => 'a',
  increment: async () => 1,
  set: done,
  delete: done,
};

export const fakes = {
  SecondaryStorage: fake satisfies A.SecondaryStorage,
  secondaryStorage: (() => fake) satisfies typeof secondaryStorage,
};

export const calls = {
  secondaryStorage: () =>
    [
      secondaryStorage(etcd),
      secondaryStorage(etcd, { prefix: 'a' }),
    ] satisfies A.SecondaryStorage[],
  SecondaryStorage: (it: A.SecondaryStorage) => ({
    get: it.get('a') satisfies Promise<string | null>,
    getAndDelete: it.getAndDelete('a') satisfies Promise<string | null>,
    increment: it.increment('a', 5) satisfies Promise<number>,
    set: it.set('a', 'b', 5) satisfies Promise<void>,
    delete: it.delete('a') satisfies Promise<void>,
  }),
};

export const wraps = {
  secondaryStorage: (...args: Parameters<typeof secondaryStorage>) => secondaryStorage(...args),
  SecondaryStorage: (it: A.SecondaryStorage) =>
    ({
      get: (key) => it.get(key),
      getAndDelete: (key) => it.getAndDelete(key),
      increment: (key, ttl) => it.increment(key, ttl),
      set: (key, value, ttl) => it.set(key, value, ttl),
      delete: (key) => it.delete(key),
    }) satisfies Partial<A.SecondaryStorage>,
};
