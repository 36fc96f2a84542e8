// Calls of `kvorum/cloudflare`, and of its parts `client` and `cluster`.

import { Store, ownStore, readKey, serveApi, servePage, signToken, store } from 'kvorum/cloudflare';
import type * as C from 'kvorum/cloudflare';
import * as small from 'kvorum/cloudflare/client';
import worker, { type Env, client, invite, removeUser, users } from 'kvorum/cloudflare/cluster';

import { login } from './index.mjs';

declare global {
  interface DurableObjectNamespace<T> { get(id: string): T }
  interface Fetcher { fetch(request: Request): Promise<Response> }
}

const allow: C.Rule = (write) => {
  if (write.type === 'delete') return write.previous === write.claims.user;
  return write.expires || readKey(write.bytes.key, { bytes: true })?.length === 1 || readKey('a');
};

export class Rooms extends Store<{ HISTORY: number }> {
  override options(name: string): C.StoreOptions {
    return {
      ...super.options(name), quotaBytes: 1, history: this.env.HISTORY, compactWhenFull: true, allow,
      archive: { url: 'a', interval: '1m', keep: '1d', key: 'a', required: true },
      on: { a: (change, { signal }) => change.type === 'put' && ownStore(this).increment(change.value, { signal }) },
      onFailure: ({ attempt, change }) => (attempt > 3 || change.expired ? 'skip' : undefined),
    };
  }
}

export async function data(stores: C.Stores) {
  const etcd = store(stores, 'a', { ...login, locationHint: 'weur' }) satisfies C.StoreClient;
  await small.store(stores, 'a').increment('a');
  new Response(await etcd.export({ prefix: 'a' }));
  (await etcd.restore(await etcd.backup())).archiveError?.trim();
  const { revision } = await etcd.archive();
  (await etcd.restoreArchive({ at: revision, during: new Date(), from: 'b' })) satisfies C.Restored;
  (await etcd.destroy())?.archiveError;
  const forced: C.ReplaceOptions = { force: true };
  await etcd.restore(new Blob([]), forced);
  await etcd.restoreArchive(forced);
  await etcd.destroy(forced);
}

export async function access(request: Request, stores: C.Stores, assets: Fetcher): Promise<Response[]> {
  const scope = { store: 'a', access: 'write', prefix: 'a/', readPrefix: '', claims: { user: 'a' } } as const;
  const limits = { valueBytes: 1, writesPerSecond: 1, holder: 'a' };
  return [
    new Response(await signToken('a', { ...scope, ttl: 5, limits, barePrefix: true })),
    await serveApi(request, stores, { secret: ['a'], socket: { ttl: 5 } }),
    await serveApi(request, stores, { ...scope, socket: true, barePrefix: true }),
    await servePage(request, stores, { store: 'a', access: 'admin', base: '/a/', assets }),
  ];
}

export async function peers(request: Request, env: Env) {
  await client(env, login).increment(await invite(request, env, { uses: 1, seconds: 1, user: 'a' }));
  for (const [user] of await users(env)) (await removeUser(env, user))[0].name.trim();
  await removeUser(env, null, { keep: ['a'] });
  return worker.fetch(request, { ...env, MEMBERS: 3, GUESTS: true, HISTORY: '1h', TOKEN: 'a' });
}
