// A cluster that fails on command. testing.d.ts says what each fault does.

import { checkLogin } from '../client/access.js';
import { toBytes } from '../client/bytes.js';
import { Client } from '../client/client.js';
import { Code, EtcdError } from '../client/error.js';
import { loggedIn } from '../client/login.js';
import { checkOptions, shown } from '../client/options.js';
import { clientTime, holdProcess } from '../client/time.js';
import { Connection } from './connection.js';
import { expiry } from './leases.js';
import { encodeState } from './state.js';

/** @typedef {import('../testing.js').TestCluster} Shown */
/** @typedef {import('./member.js').Member} Member */

// `compact` writes and deletes this key, so that the watches have missed some history.
const COMPACT_KEY = 'kvorum/testing/compact';
// A longer delay is as good as a cut.
const DELAY_MAX_MS = 60_000;
// Each write is compared with all of their keys.
const LOST_ANSWERS_MAX = 1000;

export class TestCluster {
  #members;
  #options;
  /** @type {Set<import('../index.js').Client>} */
  #clients = new Set();
  #clientCount = 0;
  /** @type {Promise<unknown>} The fault that was asked for last. */
  #last = Promise.resolve();

  /**
   * @param {import('./members.js').Members} members which have started
   * @param {import('../testing.js').ClusterOptions} options
   */
  constructor(members, options) {
    this.#members = members;
    this.#options = options;
    this.client = this.connect();
    this.members = members.all.map(({ name, url }) => ({
      name,
      url,
      client: this.connect({ member: name }),
    }));
    this.endpoints = members.all.flatMap(({ url }) => url ?? []);
  }

  /** @type {Shown['connect']} */
  connect(options = {}) {
    checkOptions('connect', options, ['member', 'user', 'password', 'token']);
    const members = this.#members;
    members.checkOpen();
    const only = members.all.find(({ name }) => name === options.member);
    if (options.member !== undefined && !only) {
      const names = members.all.map(({ name }) => name).join(', ');
      throw new RangeError(
        `a client cannot connect to ${JSON.stringify(options.member)}: use one of ${names}`,
      );
    }
    const { clock, seed } = this.#options;
    const login =
      checkLogin(options) ?? (options.token === undefined ? checkLogin(this.#options) : undefined);
    const pick = () => only ?? members.byPreference()[0] ?? members.all[0];
    const onStall = only ? undefined : members.onStall.bind(members);
    const connection = new Connection(pick, () => this.#clients.delete(client), onStall);
    this.#clientCount += 1;
    const time = clientTime(
      /** @type {any} */ (clock),
      seed === undefined ? seed : `${seed} ${this.#clientCount}`,
    );
    const way = loggedIn(connection, login, options.token);
    const client = /** @type {Client & import('../index.js').Client} */ (
      new Client(way, undefined, time)
    );
    this.#clients.add(client);
    return client;
  }

  /** @type {Shown['member']} */
  member(name) {
    return this.#inTurn(
      async () => this.members[this.#members.all.indexOf(await this.#members.pick(name))],
    );
  }

  /** @type {Shown['crash']} */
  crash(name) {
    return this.#toMember(name, (member) => this.#members.crash(running(member, 'crash')));
  }

  /** @type {Shown['restart']} */
  restart(name) {
    return this.#toMember(name, async (member) => {
      checkNotRemoved(member, 'start again');
      this.#members.crash(member);
      if (this.#members.network.silent) await this.#members.settle();
      this.#members.endFailover();
      await this.#members.start([member]);
      // One that was removed while it was down learns of it only now.
      await this.#members.settle();
      checkNotRemoved(member, 'start again');
    });
  }

  /** @type {Shown['freeze']} */
  freeze(name) {
    return this.#toMember(name, (member) => {
      if (member.isFrozen) throw new Error(`${member.name} is frozen already: thaw it first`);
      running(member, 'be frozen').freeze();
    });
  }

  /** @type {Shown['thaw']} */
  thaw(name) {
    return this.#toMember(name, (member) => {
      if (!member.isFrozen)
        throw new Error(`${member.name} is not frozen: pass the name that freeze() has returned`);
      member.thaw();
    });
  }

  /** @type {Shown['isolate']} */
  async isolate(name) {
    if (this.members.length === 1) {
      throw new RangeError(
        'there is nobody to isolate m1 from: the cluster has one member, so freeze or crash it',
      );
    }
    const [isolated] = await this.split(name);
    return isolated;
  }

  /** @type {Shown['split']} */
  split(...names) {
    return this.#fault(async (members) => {
      /** @type {Member[]} */
      const named = [];
      for (const name of names.filter((one) => one !== 'follower'))
        named.push(await members.pick(name));
      /** @type {Member[]} */
      const side = [];
      for (const name of names) side.push(await members.pick(name, [...named, ...side]));
      if (side.length === 0 || new Set(side).size === members.all.length) {
        throw new RangeError(
          `a split needs members on both sides, and this one has ${
            new Set(side).size
          } of ${members.all.length} on one`,
        );
      }
      members.network.split(side);
      return side.map((member) => member.name);
    });
  }

  /**
   * @param {number} ms
   * @param {string} [name]
   */
  slow(ms, name) {
    return this.#fault(async (members) => {
      if (typeof ms !== 'number' || !(ms >= 0 && ms <= DELAY_MAX_MS)) {
        throw new RangeError(
          `slow takes a delay of 0 to ${DELAY_MAX_MS} milliseconds first, and not ${shown(ms)}`,
        );
      }
      if (members.all.length === 1)
        throw new RangeError('there is no link to slow down: the cluster has one member');
      const member = name === undefined ? undefined : await members.pick(name);
      members.network.slow(ms, member);
      return member?.name;
    });
  }

  /** @type {Shown['heal']} */
  heal() {
    return this.#fault((members) => members.network.heal());
  }

  /** @type {Shown['loseMajority']} */
  loseMajority() {
    return this.#fault(async (members) => {
      const leader = await members.needLeader();
      const crashed = [];
      for (let majority = members.majority(); majority; majority = members.majority()) {
        const member = majority.includes(leader) ? leader : majority[0];
        members.crash(member);
        crashed.push(member.name);
      }
      return crashed;
    });
  }

  /** @type {Shown['recover']} */
  recover() {
    return this.#fault(async (members) => {
      members.faults.lostKeys = [];
      members.network.heal();
      for (const member of members.all) member.thaw();
      await members.start(members.all.filter(({ boot, isRemoved }) => !boot && !isRemoved));
      await members.settle();
      await this.#asRoot('NOSPACE to be disarmed', (root) => root.disarmNoSpace());
    });
  }

  /** @type {Shown['expireLease']} */
  expireLease(lease) {
    return this.#fault(() => this.#asRoot('the lease to expire', expiry(lease)));
  }

  /** @type {Shown['compact']} */
  compact() {
    return this.#fault(async (members) => {
      // Watches that were just asked for count as open.
      await members.settle();
      // The other members do not learn of the compaction now.
      const streams = (members.majority() ?? []).flatMap(
        ({ boot }) => boot?.filter.holdWatches() ?? [],
      );
      /** @type {bigint | undefined} */
      let revision;
      try {
        revision = await this.#asRoot('the compaction', compactAll);
        return Number(revision);
      } finally {
        for (const stream of streams) stream.release(revision);
      }
    });
  }

  /** @type {Shown['endTokens']} */
  endTokens() {
    return this.#inTurn(() => this.#members.faults.endTokens());
  }

  /** @param {string} [name] */
  dropConnections(name) {
    return this.#fault(async (members) => {
      const member = name === undefined ? undefined : await members.pick(name);
      for (const one of member ? [running(member, 'drop connections')] : members.all)
        one.dropConnections();
      return member?.name;
    });
  }

  /** @type {Shown['noSpace']} */
  noSpace() {
    return this.#fault(() =>
      this.#asRoot('NOSPACE', (root, leader) => root.raiseNoSpace(leader.report?.raft ?? 0n)),
    );
  }

  /** @type {Shown['loseAnswer']} */
  loseAnswer(key) {
    return this.#inTurn(() => {
      const bytes = toBytes(key).slice();
      if (bytes.length === 0) throw new RangeError('loseAnswer needs a key, and this one is empty');
      const { lostKeys } = this.#members.faults;
      if (lostKeys.length >= LOST_ANSWERS_MAX) {
        throw new RangeError(
          `${LOST_ANSWERS_MAX} answers wait to be lost already: write their keys, or call recover()`,
        );
      }
      lostKeys.push(bytes);
    });
  }

  /** @type {Shown['save']} */
  save() {
    return this.#inTurn(() => encodeState(this.#members.all.map((member) => member.save())));
  }

  async close() {
    const closing = [...this.#clients].map((client) => client.close());
    this.#members.close();
    await Promise.all([...closing, this.#last]);
  }

  async [Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose')]() {
    await this.close();
  }

  /**
   * @param {string} name
   * @param {(member: Member) => unknown} change
   */
  #toMember(name, change) {
    return this.#fault(async (members) => {
      const member = await members.pick(name);
      await change(member);
      return member.name;
    });
  }

  /**
   * Changes the members, and waits until they have settled.
   *
   * @template T
   * @param {(members: import('./members.js').Members) => T | Promise<T>} change
   */
  #fault(change) {
    return this.#inTurn(async () => {
      const members = this.#members;
      const leader = members.leader();
      try {
        const result = await change(members);
        if (leader && !members.majority()?.includes(leader))
          members.faults.failover?.begin(leader.name, members.majority());
        await members.settle();
        return result;
      } finally {
        members.endFailover();
      }
    });
  }

  /**
   * Runs `work` after all that was asked for before, so that `leader` has one meaning during it.
   *
   * @template T
   * @param {() => T | Promise<T>} work
   * @returns {Promise<T>}
   */
  #inTurn(work) {
    const release = holdProcess();
    const result = this.#last.then(() => {
      this.#members.checkOpen();
      return work();
    });
    this.#last = result.then(release, release);
    // The line above counts as a handler. A failure that nobody awaits must still be reported.
    return result.then((value) => value);
  }

  /**
   * @template T
   * @param {string} what
   * @param {(root: import('./root.js').RootSession, leader: Member) => Promise<T>} ask
   */
  async #asRoot(what, ask) {
    const leader = await this.#members.needLeader();
    if (!leader.boot)
      throw new Error(`${leader.name} has stopped before ${what}: call recover() first`);
    return this.#members.wait(what, ask(leader.boot.root, leader)).catch((error) => {
      if (error.code !== Code.Unavailable) throw error;
      const advice = 'it may still happen; if the links are too slow, call heal()';
      const reason = `${error.message} (${this.#members.describe()})`;
      const more = { unsent: false, cause: error };
      throw new EtcdError(error.code, `waited in vain for ${what}: ${reason}: ${advice}`, more);
    });
  }
}

/**
 * @param {Member} member
 * @param {string} action
 */
function running(member, action) {
  if (member.boot) return member;
  checkNotRemoved(member, action);
  throw new Error(`${member.name} is down, and cannot ${action}: restart it first`);
}

/**
 * @param {Member} member
 * @param {string} action
 */
function checkNotRemoved({ name, isRemoved }, action) {
  if (isRemoved)
    throw new Error(
      `${name} was removed from the cluster, and cannot ${action}: choose another member`,
    );
}

/** @param {import('./root.js').RootSession} root */
async function compactAll(root) {
  // Under NOSPACE there can be no new revision, and the newest one may be compacted already.
  await root.touch(COMPACT_KEY).catch(ignoring(Code.ResourceExhausted));
  const revision = await root.catchUp();
  await root.compact(revision).catch(ignoring(Code.OutOfRange));
  return revision;
}

/** @param {number} code */
const ignoring = (code) => (/** @type {EtcdError} */ error) => {
  if (error.code !== code) throw error;
};
