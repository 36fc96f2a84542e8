// A program for `kvorum/unstorage`.

import type * as K from 'kvorum';
import { driver } from 'kvorum/unstorage';
import type * as A from 'kvorum/unstorage';

declare const etcd: K.ExtendedClient;
const done = async () => {};
const fake = {
  name: 'a',
  flags: { ttl: true },
  options: { prefix: 'a', ttl: 5, onError: console.error },
  getInstance: () => etcd,
  hasItem: async () => true,
  getItem: async () => 'a',
  getItemRaw: async () => null,
  setItem: done,
  setItemRaw: done,
  removeItem: done,
  getKeys: async () => ['a'],
  clear: done,
  watch: async () => () => {},
  dispose() {},
};

export const fakes = {
  DriverOptions: fake.options satisfies A.DriverOptions,
  Driver: fake satisfies A.Driver,
  driver: (() => fake) satisfies typeof driver,
};

export const calls = {
  driver: () => [driver(etcd), driver(etcd, { prefix: 'a' })] satisfies A.Driver[],
  Driver: (it: A.Driver) => ({
    getInstance: it.getInstance() satisfies K.ExtendedClient,
    hasItem: it.hasItem('a') satisfies Promise<boolean>,
    getItem: it.getItem('a') satisfies Promise<string | null>,
    getItemRaw: it.getItemRaw('a') satisfies Promise<Uint8Array | null>,
    setItem: it.setItem('a', 'b', { ttl: 5 }) satisfies Promise<void>,
    setItemRaw: it.setItemRaw('a', new Uint8Array()) satisfies Promise<void>,
    removeItem: it.removeItem('a') satisfies Promise<void>,
    getKeys: it.getKeys('a') satisfies Promise<string[]>,
    clear: it.clear() satisfies Promise<void>,
    watch: it.watch((event, key) => event + key) satisfies Promise<() => void>,
    dispose: it.dispose(),
  }),
};

export const wraps = {
  driver: (...args: Parameters<typeof driver>) => driver(...args),
  Driver: (it: A.Driver) =>
    ({
      getInstance: () => it.getInstance(),
      hasItem: (key) => it.hasItem(key),
      getItem: (key) => it.getItem(key),
      getItemRaw: (key) => it.getItemRaw(key),
      setItem: (key, value, options) => it.setItem(key, value, options),
      setItemRaw: (key, value, options) => it.setItemRaw(key, value, options),
      removeItem: (key) => it.removeItem(key),
      getKeys: (base) => it.getKeys(base),
      clear: (base) => it.clear(base),
      watch: (hear) => it.watch(hear),
      dispose: () => it.dispose(),
    }) satisfies Partial<A.Driver>,
};
