// Calls of the hooks and the adapters.

import { json } from 'kvorum';
import type * as K from 'kvorum';
import { secondaryStorage } from 'kvorum/better-auth';
import { rateLimitStore } from 'kvorum/rate-limit';
import { useLive } from 'kvorum/react';
import { type Store, live } from 'kvorum/svelte';
import { driver } from 'kvorum/unstorage';
import { useLive as useLiveInVue } from 'kvorum/vue';
import { ref } from 'vue';

import { type Job, etcd, job } from './index.mjs';

export function hooks(client: K.Client | null, initial: readonly K.KeyValue[]) {
  useLive(client, 'a')?.[0].value.trim();
  useLive(client, 'a', { prefix: true, initial })[0].value.trim();
  useLive(client, 'a', { as: job, initial: [] })[0].value.to;
  useLive(client, 'a', { bytes: true })?.[0].value.byteLength;
  useLive<Job>(client, 'a', { as: json })?.[0].value.to;
  useLiveInVue<Job>(client, 'a', { as: json }).value?.[0].value.to;
  live<Job>(client, 'a', { as: json, initial: [] }).subscribe(([{ value }]) => value.to);
  useLiveInVue(ref(client), () => 'a').value?.[0].value.trim();
  useLiveInVue(() => client, 'a', { as: job, initial: [] }).value[0].value.to;
  live(client, 'a') satisfies Store<readonly K.KeyValue[] | undefined>;
  live(client, 'a', { as: job, initial: [] }).subscribe(([{ value }]) => value.to);
}

export async function adapters() {
  const storeAt = (index: number) => etcd.namespace(index.toFixed());
  for (const it of [secondaryStorage(etcd), secondaryStorage(storeAt, { stores: 2, prefix: 'a' })])
    await it.set('a', (await it.getAndDelete('a')) ?? '', await it.increment('a', 5));
  for (const it of [rateLimitStore(etcd, { prefix: 'a' }), rateLimitStore(storeAt, { stores: 2, prefix: 'a' })])
    (await it.increment('a')).resetTime.getTime();
  for (const it of [driver(etcd, { ttl: 5, onError() {} }), driver(storeAt, { stores: 2 })])
    await it.getInstance().increment((await it.getKeys())[0]);
}
