// A program for `kvorum/testing`.

import type * as K from 'kvorum';
import { Clock, cluster } from 'kvorum/testing';
import type * as T from 'kvorum/testing';

import { login } from '../2da540c0/common.mjs';

declare const client: K.Client;
const member = { name: 'm1', url: 'a', client };
const done = async () => {};
const named = async (name: T.MemberName) => name;

const fake = {
  client, members: [member], endpoints: ['a'], connect: () => client, member: async () => member,
  crash: named, restart: named, freeze: named, thaw: named, isolate: named,
  split: async (...names) => names, loseMajority: async () => ['m1'], compact: async () => 1,
  slow: async (): Promise<any> => {}, dropConnections: async (): Promise<any> => {},
  heal: done, recover: done, expireLease: done, endTokens: done, noSpace: done, loseAnswer: done,
  save: async () => new Uint8Array(), close: done, [Symbol.asyncDispose]: done,
} satisfies Partial<T.TestCluster>;

export const fakes = {
  Clock: new Clock() satisfies K.Clock,
  MemberName: ['leader', 'follower', 'm1'] satisfies T.MemberName[],
  ClusterOptions: {
    ...login, quotaBytes: 1, wasm: 'a', members: 3, seed: 1, clock: new Clock(),
    state: new Uint8Array(),
  } satisfies T.ClusterOptions,
  TestMember: member satisfies T.TestMember,
  TestClientOptions: { ...login, member: 'm1', token: 'a' } satisfies T.TestClientOptions,
  TestCluster: fake,
  cluster: (async () => fake as unknown as T.TestCluster) satisfies typeof cluster,
};

export const calls = {
  cluster: () => [cluster(), cluster(fakes.ClusterOptions)] satisfies Promise<T.TestCluster>[],
  TestCluster: (it: T.TestCluster, lease: K.Lease) => ({
    connect: [it.connect(), it.connect(fakes.TestClientOptions), it.client] satisfies K.Client[],
    member: it.member('leader') satisfies Promise<T.TestMember>,
    crash: it.crash('leader') satisfies Promise<string>,
    restart: it.restart(it.members[0].name) satisfies Promise<string>,
    freeze: it.freeze('follower') satisfies Promise<string>,
    thaw: it.thaw('m1') satisfies Promise<string>,
    isolate: it.isolate('m1') satisfies Promise<string>,
    split: it.split('leader', 'follower') satisfies Promise<string[]>,
    slow: [it.slow(1), it.slow(1, 'm1')] satisfies [Promise<undefined>, Promise<string>],
    heal: it.heal() satisfies Promise<void>,
    loseMajority: it.loseMajority() satisfies Promise<string[]>,
    recover: it.recover() satisfies Promise<void>,
    expireLease: [lease, '7', 7n, 7].map((id) => it.expireLease(id)) satisfies Promise<void>[],
    compact: it.compact() satisfies Promise<number>,
    endTokens: it.endTokens() satisfies Promise<void>,
    dropConnections: [
      it.dropConnections(), it.dropConnections('m1'),
    ] satisfies [Promise<undefined>, Promise<string>],
    noSpace: it.noSpace() satisfies Promise<void>,
    loseAnswer: it.loseAnswer(new Uint8Array()) satisfies Promise<void>,
    save: it.save() satisfies Promise<Uint8Array>,
    close: it.close() satisfies Promise<void>,
    [Symbol.asyncDispose]: it[Symbol.asyncDispose]() satisfies PromiseLike<void>,
  }),
};

export const wraps = {
  cluster: ((options) => cluster({ seed: 1, ...options })) satisfies typeof cluster,
  TestCluster: (it: T.TestCluster) => ({
    connect: (options) => it.connect(options),
    member: (name) => it.member(name),
    crash: (name) => it.crash(name),
    restart: (name) => it.restart(name),
    freeze: (name) => it.freeze(name),
    thaw: (name) => it.thaw(name),
    isolate: (name) => it.isolate(name),
    split: (...names) => it.split(...names),
    slow: it.slow.bind(it),
    heal: () => it.heal(),
    loseMajority: () => it.loseMajority(),
    recover: () => it.recover(),
    expireLease: (lease) => it.expireLease(lease),
    compact: () => it.compact(),
    endTokens: () => it.endTokens(),
    dropConnections: it.dropConnections.bind(it),
    noSpace: () => it.noSpace(),
    loseAnswer: (key) => it.loseAnswer(key),
    save: () => it.save(),
    close: () => it.close(),
    [Symbol.asyncDispose]: () => it[Symbol.asyncDispose](),
  } satisfies Partial<T.TestCluster>),
};
