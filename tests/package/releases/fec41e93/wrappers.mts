// Wrappers whose parameters get their types from the adapters. fc59a8ba does not compile them.

import { secondaryStorage } from 'kvorum/better-auth';
import { rateLimitStore } from 'kvorum/rate-limit';
import { driver } from 'kvorum/unstorage';

export const wrappers = [
  ((etcd, options) => secondaryStorage(etcd, options)) satisfies typeof secondaryStorage,
  ((etcd, options) => rateLimitStore(etcd, options)) satisfies typeof rateLimitStore,
  ((etcd, options) => driver(etcd, options)) satisfies typeof driver,
];

// @ts-expect-error a function needs the option stores
driver(() => undefined as never);
