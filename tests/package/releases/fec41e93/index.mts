// A program for `kvorum`.

import { connect, open } from 'kvorum';
import type * as K from 'kvorum';
import { type Point, point } from '../2da540c0/common.mjs';
import { answer, signal } from '../e0f094e/common.mjs';
import * as before from '../3a1c10af/index.mjs';

declare const client: K.Client;
declare const lease: K.Lease;
const presence = { signal, leave: async () => {} };
const lock = { id: '7', ttl: 5, held: { key: 'a', version: 1 }, release: async () => {} };
const additions = {
  increment: async () => 1,
  take: async () => undefined,
  present: async () => presence,
  resumeLease: async () => lease,
  acquire: async () => lock,
  resumeLock: async () => lock,
  namespace: () => connect('a'),
};
const extended: K.ExtendedClient = { ...client, ...additions };

export const fakes = {
  ...before.fakes,
  IfOpen: 1 satisfies K.IfOpen<'open', number>,
  ListOptions: { ...before.fakes.ListOptions, order: 'descend' } satisfies K.ListOptions<
    false,
    Point
  >,
  IncrementOptions: { signal, by: -1, ttl: 5 } satisfies K.IncrementOptions,
  TakeOptions: { ...answer, as: point } satisfies K.TakeOptions<false, Point>,
  PresenceOptions: { signal, as: point, ttl: 5 } satisfies K.PresenceOptions<Point>,
  Presence: presence satisfies K.Presence,
  ResumeOptions: { signal, keepAlive: false } satisfies K.ResumeOptions,
  Lock: lock satisfies K.Lock,
  ExtendedClient: { ...before.fakes.Client, ...additions } satisfies K.ExtendedClient,
  TokenSource: [() => 'a', async () => 'a'] satisfies K.TokenSource[],
  ExtendedConnectOptions: {
    ...before.fakes.ConnectOptions,
    token: async () => 'a',
  } satisfies K.ExtendedConnectOptions,
  open: (async () => extended) satisfies typeof open,
  connect: (() => extended) satisfies typeof connect,
};

export const calls = {
  ...before.calls,
  open: () => open(fakes.OpenOptions) satisfies Promise<K.ExtendedClient>,
  connect: () => connect('a', fakes.ExtendedConnectOptions) satisfies K.ExtendedClient,
  Presence: (it: K.Presence) => ({ leave: it.leave() satisfies Promise<void> }),
  Lock: (it: K.Lock) => ({ release: it.release() satisfies Promise<void> }),
  ExtendedClient: (it: K.ExtendedClient) => ({
    ...before.calls.Client(it),
    increment: it.increment('a', fakes.IncrementOptions) satisfies Promise<number>,
    take: [
      it.take('a') satisfies Promise<string | undefined>,
      it.take('a', fakes.TakeOptions) satisfies Promise<Point | undefined>,
    ],
    present: [
      it.present('a', 'b'),
      it.present('a', { x: 1 }, fakes.PresenceOptions),
    ] satisfies Promise<K.Presence>[],
    resumeLease: it.resumeLease('7', fakes.ResumeOptions) satisfies Promise<K.Lease>,
    acquire: it.acquire('a', { ttl: 5 }) satisfies Promise<K.Lock>,
    resumeLock: it.resumeLock('a', '7', { signal }) satisfies Promise<K.Lock>,
    namespace: it.namespace('a') satisfies K.ExtendedClient,
  }),
};

export const wraps = {
  ...before.wraps,
  Presence: (it: K.Presence) => ({ ...it, leave: () => it.leave() }) satisfies K.Presence,
  Lock: (it: K.Lock) => ({ ...it, release: () => it.release() }) satisfies K.Lock,
  ExtendedClient: (it: K.ExtendedClient) =>
    ({
      ...before.wraps.Client(it),
      present: it.present.bind(it),
      put: (key, value, options) => it.put(key, value, options),
      get: (key, options) => it.get(key, options),
      delete: (key, options) => it.delete(key, options),
      increment: (key, options) => it.increment(key, options),
      take: (key, options) => it.take(key, options),
      resumeLease: (id, options) => it.resumeLease(id, options),
      acquire: (name, options) => it.acquire(name, options),
      resumeLock: (name, id, options) => it.resumeLock(name, id, options),
      namespace: (prefix) => it.namespace(prefix),
    }) satisfies K.ExtendedClient,
};
