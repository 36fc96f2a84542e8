// Calls of `kvorum/testing`.

import type * as K from 'kvorum';
import { Clock, cluster } from 'kvorum/testing';
import type * as T from 'kvorum/testing';

import { login } from './index.mjs';

const options: T.ClusterOptions = {
  ...login, members: 3, seed: 1, clock: new Clock(), quotaBytes: 1, quickFailover: true, failoverTimeoutMs: 1,
};

export async function faults(lease: K.Lease) {
  await using it = await cluster({ ...options, state: await (await cluster()).save() });
  it satisfies T.TestCluster;
  const member = (await it.member('leader')) satisfies T.TestMember;
  for (const client of [it.client, member.client, it.connect({ member: 'm1' })]) await client.increment('a');
  await it.restart(await it.crash('leader'));
  await it.thaw(await it.freeze('follower'));
  await it.slow(1, await it.isolate(it.members[0].name));
  for (const id of [lease, '7', 7n, 7, 'holder']) await it.expireLease(id);
  (await Promise.all([
    it.split('leader', 'follower'), it.loseMajority(), it.fault('crash leader'), it.endpointsFor('a'),
  ])) satisfies string[][];
  (await Promise.all([
    it.slow(1), it.dropConnections(), it.heal(), it.recover(), it.endTokens(), it.noSpace(), it.rewind(),
    it.loseAnswer('a'), it.loseNextAnswer(), it.cutClient(), it.cutClient(it.client),
  ])) satisfies void[];
  return [(await it.compact(1)).toFixed(), it.report().trim(), ...it.endpoints];
}
