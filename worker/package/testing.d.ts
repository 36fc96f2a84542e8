/**
 * Clusters that fail on command. It also exports {@link kvorum!Clock | Clock}.
 * ```js
 * const etcd = await cluster();
 * await etcd.crash('leader');
 * await etcd.client.put('color', 'red');
 * await etcd.close();
 * ```
 * @module kvorum/testing
 */

/// <reference lib="esnext.disposable" />

import type { Client, Clock, Data, Lease, OpenOptions, OwnBytes } from './index.js';

export { Clock } from './index.js';

/**
 * A member: `m1`, `m2` and so on, or `leader` for the one that a majority follows, or `follower` for
 * another one of that majority.
 */
export type MemberName = 'leader' | 'follower' | (string & {});

export interface ClusterOptions extends Pick<OpenOptions, 'quotaBytes' | 'wasm'> {
  /** The number of members, from 1 to 9; by default 3. */
  members?: number;
  /** The seed of all random numbers of members and clients. */
  seed?: number;
  /** The clock of members and clients. A fault advances it as far as an election needs. */
  clock?: Clock;
  /** The state to begin with, as `save` has returned it. It is not changed. */
  state?: Uint8Array;
  /** Replace a lost leader as Kvorum's servers do. By default clients meet etcd's errors meanwhile. */
  quickFailover?: boolean;
  /** The time after which a write that was sent to a lost leader fails; by default 7000, as in etcd. */
  failoverTimeoutMs?: number;
  /** The user of all clients, if the cluster has or will have users. Faults need none. */
  user?: string;
  /** The password of `user`. */
  password?: string;
}

export interface TestMember {
  readonly name: string;
  /** In Node: the address for any client of etcd, by gRPC and JSON. It stays the same after a restart. */
  readonly url?: string;
  /** A client that asks only this member. */
  readonly client: Client;
}

export interface TestClientOptions {
  /** The name of the only member to ask. By default the client asks the leader, or any other member. */
  member?: string;
  /** The user; by default that of the cluster's options. */
  user?: string;
  /** The password of `user`. */
  password?: string;
  /** A token from `auth/authenticate`, instead of a password. */
  token?: string;
}

/**
 * Real members in memory, which fail on command. Faults happen in the order of their calls. Each
 * resolves when it has taken effect: the members of the majority have a leader and serve, and the
 * others know that they have none. A fault that picks a member resolves with its name. One that is not
 * possible, such as freezing a member that is down, throws an error.
 */
export interface TestCluster extends AsyncDisposable {
  /** A client that asks the leader, or any other member if there is none. */
  readonly client: Client;
  readonly members: readonly TestMember[];
  /** In Node: the addresses of all members. In a browser this is empty. */
  readonly endpoints: string[];
  /** Returns another client. Closing it ends its calls and watches, and no member. */
  connect(options?: TestClientOptions): Client;
  /** Finds a member: `(await etcd.member('leader')).name`. */
  member(member: MemberName): Promise<TestMember>;

  /** Ends a member as a power failure does. */
  crash(member: MemberName): Promise<string>;
  /** Starts a member with what it had synced. If it runs, it crashes first. Fails for a removed member. */
  restart(member: MemberName): Promise<string>;
  /** Stops a member as SIGSTOP does: its connections stay open, and it answers nothing. */
  freeze(member: MemberName): Promise<string>;
  /** Lets a frozen member go on. */
  thaw(member: MemberName): Promise<string>;
  /** Cuts the links of a member to its peers. Clients still reach it. */
  isolate(member: MemberName): Promise<string>;
  /** Cuts the links between these members and the rest. Each `follower` is another one. */
  split(...members: MemberName[]): Promise<string[]>;
  /** Delays each frame on all links between members, or on those of one member, in each direction. */
  slow(ms: number): Promise<undefined>;
  slow(ms: number, member: MemberName): Promise<string>;
  /** Ends all cuts and delays of links and of clients. */
  heal(): Promise<void>;
  /** Crashes the leader, and others until no majority is left. Resolves with their names. */
  loseMajority(): Promise<string[]>;
  /** Starts, thaws and heals all members, disarms NOSPACE and `loseAnswer`, and waits for a leader. */
  recover(): Promise<void>;
  /**
   * Ends a lease as if it had not been renewed, and deletes its keys. A string is its id in decimal, or
   * in hexadecimal as etcdctl prints it. `any` picks a lease, with keys if there is one, and `holder` that of a lock.
   */
  expireLease(lease: Lease | 'any' | 'holder' | (string & {}) | bigint | number): Promise<void>;
  /**
   * Makes two revisions that no watch sees, and compacts them with all history, so that every open
   * watch at the majority ends as compacted. Resolves with the revision of the compaction. With
   * `heldMs`, the open watches first get no events for this time.
   */
  compact(heldMs?: number): Promise<number>;
  /** Ends the tokens of all users, who have to log in again. */
  endTokens(): Promise<void>;
  /** Breaks the connections of the clients of all members, or of one. */
  dropConnections(): Promise<undefined>;
  dropConnections(member: MemberName): Promise<string>;
  /** Raises the alarm NOSPACE: puts and new leases are refused. */
  noSpace(): Promise<void>;
  /**
   * Lets the next put, delete or transaction that writes this key be applied, and fail for its
   * client with `etcdserver: request timed out`. Up to 1,000 answers can wait to be lost.
   */
  loseAnswer(key: Data): Promise<void>;
  /**
   * Causes a fault by its words, as `kvorum ctl fault` does: `fault('crash leader')`. Resolves with the
   * names of the members that it has picked. Its errors are those of that command, too.
   */
  fault(words: Data): Promise<string[]>;
  /** In Node: addresses of all members for one client alone, which `cutClient(name)` can then cut off. */
  endpointsFor(name: string): Promise<string[]>;
  /**
   * Lets nothing pass between a client and the members until `heal`. The client is one of this cluster,
   * or the name of one from `endpointsFor`. Without one, the fault picks any that has made a request.
   */
  cutClient(client?: Client | string): Promise<void>;
  /** As `loseAnswer`, for the next write of any key. */
  loseNextAnswer(): Promise<void>;

  /** Returns the data of all members, for the option `state`. The cluster goes on. */
  save(): Promise<OwnBytes>;
  /** Restarts all members with the data of the last `save`, or else of the start. Revisions go back. */
  rewind(): Promise<void>;
  /**
   * Text with the faults so far and the errors that clients have got, the faults that were armed and never
   * fired, and the signs that a client has mishandled one. It is empty if there are none.
   */
  report(): string;
  /** Ends all members and clients. */
  close(): Promise<void>;
}

/** Starts a cluster for a test. Resolves when all members serve. */
export function cluster(options?: ClusterOptions): Promise<TestCluster>;
