// A program for `kvorum`.

import { deleteDirectory, open, openStore, persistStorage } from 'kvorum';
import type * as K from 'kvorum';
import * as before from '../fc59a8ba/index.mjs';

declare const etcd: K.ExtendedClient;
const old = before.fakes;

export const fakes = {
  ...old,
  KeyValue: { ...old.KeyValue, pending: true } satisfies K.KeyValue,
  WatchEvent: { ...old.WatchEvent, pending: true } satisfies K.WatchEvent,
  PutOptions: { ...old.PutOptions, coalesce: true } satisfies K.PutOptions,
  LiveOptions: {
    ...old.LiveOptions,
    optimistic: true,
    last: 5,
    onStatus: ({ connected, pending }) => connected && pending.toFixed(),
  } satisfies K.LiveOptions,
  LiveStatus: { connected: true, pending: 0 } satisfies K.LiveStatus,
  ExtendedConnectOptions: {
    ...old.ExtendedConnectOptions,
    socket: true,
  } satisfies K.ExtendedConnectOptions,
  OpenStoreOptions: {
    ...old.OpenOptions,
    history: '7d',
    compactWhenFull: false,
  } satisfies K.OpenStoreOptions,
  EtcdError: { ...old.EtcdError, reason: 'a' } satisfies K.EtcdError,
  openStore: (async () => etcd) satisfies typeof openStore,
  deleteDirectory: (async () => {}) satisfies typeof deleteDirectory,
  persistStorage: (async () => true) satisfies typeof persistStorage,
};

export const calls = {
  ...before.calls,
  openStore: () => openStore({ dir: 'a', history: 5 }) satisfies Promise<K.ExtendedClient>,
  deleteDirectory: () => deleteDirectory('a') satisfies Promise<void>,
  persistStorage: () => persistStorage() satisfies Promise<boolean>,
};

export const wraps = {
  ...before.wraps,
  open: ((options?: K.OpenOptions) => open({ join: options?.join?.trim() })) satisfies typeof open,
  openStore: ((options) => openStore(options)) satisfies typeof openStore,
  deleteDirectory: ((dir) => deleteDirectory(dir)) satisfies typeof deleteDirectory,
  persistStorage: (() => persistStorage()) satisfies typeof persistStorage,
};
