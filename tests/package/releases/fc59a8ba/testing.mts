// A program for `kvorum/testing`.

import type * as K from 'kvorum';
import { cluster } from 'kvorum/testing';
import type * as T from 'kvorum/testing';
import * as before from '../fec41e93/testing.mjs';

const done = async () => {};

export const fakes = {
  ...before.fakes,
  FullTestCluster: {
    ...before.fakes.ExtendedTestCluster,
    fault: async () => ['m1'],
    endpointsFor: async () => ['a'],
    cutClient: done,
    loseNextAnswer: done,
    rewind: done,
    report: () => 'a',
  } satisfies T.FullTestCluster,
};

export const calls = {
  ...before.calls,
  cluster: () => cluster() satisfies Promise<T.FullTestCluster>,
  FullTestCluster: (it: T.FullTestCluster, lease: K.Lease) => ({
    ...before.calls.ExtendedTestCluster(it, lease),
    fault: it.fault('crash leader') satisfies Promise<string[]>,
    endpointsFor: it.endpointsFor('a') satisfies Promise<string[]>,
    cutClient: [it.cutClient(), it.cutClient('a'), it.cutClient(it.client)],
    loseNextAnswer: it.loseNextAnswer() satisfies Promise<void>,
    compact: it.compact(1) satisfies Promise<number>,
    expireLease: it.expireLease('holder') satisfies Promise<void>,
    rewind: it.rewind() satisfies Promise<void>,
    report: it.report() satisfies string,
  }),
};

export const wraps = {
  ...before.wraps,
  FullTestCluster: (it: T.FullTestCluster) =>
    ({
      ...before.wraps.ExtendedTestCluster(it),
      fault: (words) => it.fault(words),
      endpointsFor: (name) => it.endpointsFor(name),
      cutClient: (client) => it.cutClient(client),
      loseNextAnswer: () => it.loseNextAnswer(),
      compact: (ms) => it.compact(ms),
      rewind: () => it.rewind(),
      report: () => it.report(),
    }) satisfies Partial<T.FullTestCluster>,
};
