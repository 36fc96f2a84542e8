// A program for `kvorum/cloudflare`.

import type * as K from 'kvorum';
import {
  Code, EtcdError, Store, json, number, serveApi, servePage, signToken, store,
} from 'kvorum/cloudflare';
import type * as C from 'kvorum/cloudflare';

import { login } from '../2da540c0/common.mjs';
import * as main from './index.mjs';

declare const request: Request;
const stores = { idFromName: (name: string) => name, get: () => ({}) };
const archive = { url: 'a', interval: '1m', keep: '1d', key: 'a' };
const options = { quotaBytes: 1, history: '1h', archive };
const placement = { locationHint: 'weur' };
const byToken = { secret: ['a'], store: 'a' };
const checked = { store: 'a', access: 'read', prefix: 'a' } as const;
const page = { base: '/a/', assets: { fetch: async () => new Response() } };
const file = async () => new ReadableStream<Uint8Array>();
const revised = async () => ({ revision: 1 });

const client = {
  ...main.fakes.Client,
  backup: file, restore: revised, export: file, archive: revised, restoreArchive: revised,
  destroy: async () => {},
} satisfies Partial<C.StoreClient>;

export const fakes = {
  Code: Code satisfies typeof main.fakes.Code,
  EtcdError: main.fakes.EtcdError satisfies EtcdError,
  json: json satisfies K.ValueType<object>,
  number: number satisfies K.ValueType<number>,
  Stores: stores satisfies C.Stores,
  StoreOptions: options satisfies C.StoreOptions,
  ArchiveOptions: archive satisfies C.ArchiveOptions,
  Store: { options: () => options } satisfies Partial<Store>,
  Placement: placement satisfies C.Placement,
  StoreClient: client,
  Access: ['read', 'write', 'admin'] satisfies C.Access[],
  Secret: 'a' satisfies C.Secret,
  ByToken: byToken satisfies C.ByToken,
  Checked: checked satisfies C.Checked,
  PageOptions: page satisfies C.PageOptions,
  store: (() => client as unknown as C.StoreClient) satisfies typeof store,
  signToken: (async () => 'a') satisfies typeof signToken,
  serveApi: (async () => new Response()) satisfies typeof serveApi,
  servePage: (async () => new Response()) satisfies typeof servePage,
};

export const calls = {
  store: () => store(stores, 'a', { ...placement, ...login }) satisfies C.StoreClient,
  signToken: () => signToken('a', { ...checked, ttl: 5 }) satisfies Promise<string>,
  serveApi: () => [
    serveApi(request, stores, byToken), serveApi(request, stores, { ...checked, ...placement }),
  ] satisfies Promise<Response>[],
  servePage: () => [
    servePage(request, stores, { ...byToken, ...page }),
    servePage(request, stores, { store: 'a', access: 'admin', ...page, ...placement }),
  ] satisfies Promise<Response>[],
  Stores: (it: C.Stores) => ({ idFromName: it.idFromName('a'), get: it.get('a', placement) }),
  Store: (it: Store) => ({ options: it.options('a') satisfies C.StoreOptions }),
  StoreClient: (it: C.StoreClient) => ({
    ...main.calls.Client(it),
    backup: it.backup() satisfies Promise<ReadableStream<Uint8Array>>,
    restore: [new ReadableStream(), new Blob(), new ArrayBuffer(0), new Uint8Array()].map(
      (backup) => it.restore(backup)) satisfies Promise<{ revision: number }>[],
    export: it.export() satisfies Promise<ReadableStream<Uint8Array>>,
    archive: it.archive() satisfies Promise<{ revision: number }>,
    restoreArchive: it.restoreArchive({ at: 1, from: 'a' }) satisfies Promise<{ revision: number }>,
    destroy: it.destroy() satisfies Promise<void>,
  }),
};

export class Rooms extends Store<{ HISTORY: number }> {
  override options(name: string): C.StoreOptions {
    return { ...super.options(name), history: this.env.HISTORY };
  }
}

export const wraps = {
  store: ((...args) => store(...args)) satisfies typeof store,
  signToken: ((secret, scope) => signToken(secret, scope)) satisfies typeof signToken,
  serveApi: ((...args) => serveApi(...args)) satisfies typeof serveApi,
  servePage: ((...args) => servePage(...args)) satisfies typeof servePage,
  Stores: (it: C.Stores) => ({
    idFromName: (name) => it.idFromName(name), get: (id, given) => it.get(id, given),
  } satisfies C.Stores),
  Store: () => Rooms.prototype,
  StoreClient: (it: C.StoreClient) => ({
    ...main.wraps.Client(it),
    backup: () => it.backup(),
    restore: (backup) => it.restore(backup),
    export: () => it.export(),
    archive: () => it.archive(),
    restoreArchive: (moment) => it.restoreArchive(moment),
    destroy: () => it.destroy(),
  } satisfies Partial<C.StoreClient>),
};
