// A program for `kvorum/testing`.

import type * as K from 'kvorum';
import { cluster } from 'kvorum/testing';
import type * as T from 'kvorum/testing';
import * as before from '../3a1c10af/testing.mjs';

declare const etcd: K.ExtendedClient;
const member = { ...before.fakes.TestMember, client: etcd };
const fake = {
  ...before.fakes.TestCluster,
  client: etcd,
  members: [member],
  connect: () => etcd,
  member: async () => member,
};

export const fakes = {
  ...before.fakes,
  ClusterOptions: {
    ...before.fakes.ClusterOptions,
    quickFailover: true,
    failoverTimeoutMs: 1,
  } satisfies T.ClusterOptions,
  ExtendedTestMember: member satisfies T.ExtendedTestMember,
  ExtendedTestCluster: fake satisfies T.ExtendedTestCluster,
  cluster: (async () => fake) satisfies typeof cluster,
};

export const calls = {
  ...before.calls,
  cluster: () => cluster(fakes.ClusterOptions) satisfies Promise<T.ExtendedTestCluster>,
  ExtendedTestCluster: (it: T.ExtendedTestCluster, lease: K.Lease) => ({
    ...before.calls.TestCluster(it, lease),
    connect: it.connect() satisfies K.ExtendedClient,
    member: it.member('leader') satisfies Promise<T.ExtendedTestMember>,
  }),
};

export const wraps = {
  ...before.wraps,
  ExtendedTestCluster: (it: T.ExtendedTestCluster) =>
    ({
      ...before.wraps.TestCluster(it),
      connect: (options) => it.connect(options),
      member: (name) => it.member(name),
    }) satisfies Partial<T.ExtendedTestCluster>,
};
