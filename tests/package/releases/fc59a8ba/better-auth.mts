// A program for `kvorum/better-auth`.

import type * as K from 'kvorum';
import { secondaryStorage } from 'kvorum/better-auth';
import type * as A from 'kvorum/better-auth';
import * as before from '../fec41e93/better-auth.mjs';

declare const etcd: K.ExtendedClient;

export const fakes = before.fakes;

export const calls = {
  ...before.calls,
  secondaryStorage: () =>
    secondaryStorage((index) => etcd.namespace(index.toFixed()), {
      stores: 2,
      prefix: 'a',
    }) satisfies A.SecondaryStorage,
};

export const wraps = before.wraps;
