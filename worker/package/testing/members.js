// The members of a test as a whole: which of them leads, which one a name means, and the waits for
// elections. With a `Clock`, these waits advance it.

import { Code, EtcdError } from '../client/error.js';
import { Failover } from './failover.js';
import { ClientFaults } from './filter.js';
import { Member } from './member.js';
import { Network } from './network.js';

// An election takes about two seconds at most, unless the links are slow.
const PATIENCE_MS = 30_000;
// With links that take more than a quarter of an election timeout, no election may succeed.
const STABLE_DELAY_MS = 250;

export class Members {
  faults = new ClientFaults();
  isClosed = false;

  #clock;
  /** @type {Set<() => void>} The waits that look at the members again after each change. */
  #waits = new Set();

  /**
   * @param {import('./member.js').Settings} settings
   * @param {import('./state.js').SavedMember[]} saved
   */
  constructor(settings, saved) {
    this.#clock = settings.clock;
    if (settings.failoverTimeoutMs !== undefined)
      this.faults.failover = new Failover(settings.clock, settings.failoverTimeoutMs);
    const names = saved.map((_, place) => `m${place + 1}`);
    /** @type {import('./member.js').Shared} */
    const shared = {
      names,
      faults: this.faults,
      urlOf: (name) => this.all.find((member) => member.name === name)?.url,
      changed: () => this.#waits.forEach((look) => look()),
    };
    /** @type {Member[]} */
    this.all = names.map((name, place) => new Member(name, saved[place], settings, shared));
    this.network = new Network(this.all, settings.clock);
  }

  /**
   * Starts these members, which are down.
   *
   * @param {Member[]} members
   */
  async start(members) {
    // Wait for all, so that none opens its port after a failure has closed the cluster.
    const results = await Promise.allSettled(members.map((member) => member.prepare()));
    // That took real time. Let the others come to rest, so that each run goes on from one state.
    await this.#clock.settled();
    const failure = results.find((result) => result.status === 'rejected');
    if (failure || this.isClosed) for (const member of members) member.crash();
    this.checkOpen();
    if (failure) throw failure.reason;
    for (const member of members) {
      member.start();
      this.network.connect(member);
    }
  }

  /** Crashes a member. The followers of a leader notice that only by their election timeout. @param {Member} member */
  crash(member) {
    const { failover } = this.faults;
    if (failover && member === this.leader()) {
      this.network.silence(member);
      failover.begin(member.name, this.majority());
    }
    member.crash();
  }

  endFailover() {
    this.faults.failover?.end();
    if (this.network.silent) this.network.silence(undefined);
  }

  /** The members that are awake and connected, if they are a majority. */
  majority() {
    const awake = this.all.filter(({ isAwake }) => isAwake);
    const reachedBy = (/** @type {Member} */ one) =>
      awake.filter((other) => this.network.delayMs(one, other) < Infinity);
    return awake.map(reachedBy).find((group) => this.#isMajority(group));
  }

  /** The member that a majority follows. One that is cut off may still believe that it leads. */
  leader() {
    const group = this.majority() ?? [];
    return group.find(
      ({ name, report }) =>
        report?.role === 'Leader' &&
        this.#isMajority(group.filter((member) => member.report?.leader === name)),
    );
  }

  /** The running members, in the order in which a client of all members prefers them. */
  byPreference() {
    const awake = this.all.filter(({ isAwake }) => isAwake);
    const leader = this.leader();
    const all = [...(leader ? [leader] : []), ...(this.majority() ?? []), ...awake, ...this.all];
    return [...new Set(all)].filter(({ boot }) => boot);
  }

  /**
   * Calls `leave` once this member is frozen or knows no leader, while another one leads. Returns the
   * function that forgets it.
   *
   * @param {Member} member
   * @param {() => void} leave
   * @returns {() => void}
   */
  onStall(member, leave) {
    const hasStalled = () =>
      (member.isFrozen || !member.report?.leader) && (this.leader() ?? member) !== member;
    // A member that reports a change cannot take a client's message at the same time.
    const look = () => hasStalled() && queueMicrotask(() => this.#waits.delete(look) && leave());
    this.#waits.add(look);
    return () => this.#waits.delete(look);
  }

  /**
   * Finds the member that a test means.
   *
   * @param {unknown} name a member's name, `leader` or `follower`
   * @param {Member[]} [taken] members that are not meant by `follower`
   */
  async pick(name, taken = []) {
    if (name === 'leader') return this.needLeader();
    if (name !== 'follower') {
      const member = this.all.find((one) => one.name === name);
      if (member) return member;
      const names = this.all.map((one) => one.name).join(', ');
      throw new RangeError(
        `there is no member ${JSON.stringify(name)}: use ${names}, leader or follower`,
      );
    }
    const leader = await this.needLeader();
    const follower = this.majority()?.find((one) => one !== leader && !taken.includes(one));
    if (follower) return follower;
    throw new Error(
      `no follower is left (${this.describe()}): name a member, or call recover() first`,
    );
  }

  /** Waits for the leader. Throws if there can be none. */
  async needLeader() {
    const isOver = () => !this.majority() || this.leader();
    // Look again after each wait: the leader may have lost its followers meanwhile.
    while (!isOver()) await this.#until('a leader', isOver);
    this.checkOpen();
    const leader = this.leader();
    if (leader) return leader;
    throw new Error(
      `there is no leader, because no majority is connected (${this.describe()}): call recover() first`,
    );
  }

  /**
   * Waits until the members have noticed all faults. Those of the majority then have one leader and
   * have applied all that is committed, and the others know that they have no leader.
   */
  async settle() {
    await this.#clock.settled();
    if (this.network.longestDelayMs() > STABLE_DELAY_MS) return;
    const deadline = this.#clock.now() + PATIENCE_MS;
    for (;;) {
      await this.#until('the members to agree on a leader', () => this.#isAgreed());
      const reads = (this.majority() ?? []).map(({ boot }) => boot?.root.catchUp());
      try {
        await this.wait('the members to catch up', Promise.all(reads));
        await this.#clock.settled();
        if (this.#isAgreed()) return;
      } catch (error) {
        const mayPass = error instanceof EtcdError && error.code === Code.Unavailable;
        if (!mayPass || this.#clock.now() > deadline) throw error;
        await this.wait(
          'the members to serve',
          new Promise((resume) => {
            this.#clock.setTimeout(() => resume(undefined), 10);
          }),
        );
      }
    }
  }

  /**
   * Waits until a condition on the members' reports holds.
   *
   * @param {string} what
   * @param {() => unknown} holds
   */
  async #until(what, holds) {
    let look = () => {};
    const held = new Promise((resolve) => {
      look = () => holds() && resolve(undefined);
    });
    this.#waits.add(look);
    look();
    await this.wait(what, held).finally(() => this.#waits.delete(look));
  }

  /**
   * Lets time pass until a promise is settled. Throws if that takes too long, or the cluster is closed.
   *
   * @template T
   * @param {string} what
   * @param {Promise<T>} promise
   * @returns {Promise<T>}
   */
  async wait(what, promise) {
    /** @type {(reason: Error) => void} */
    let fail = () => {};
    const bounded = new Promise((resolve, reject) => {
      fail = reject;
      promise.then(resolve, reject);
    });
    const timer = this.#clock.setTimeout(
      () =>
        fail(
          new Error(
            `waited ${PATIENCE_MS / 1000} s in vain for ${
              what
            } (${this.describe()}): if the links are too slow, call heal()`,
          ),
        ),
      PATIENCE_MS,
    );
    const look = () => this.isClosed && fail(closed());
    this.#waits.add(look);
    look();
    try {
      return await (this.#clock.advanceUntil?.(bounded, PATIENCE_MS) ?? bounded);
    } finally {
      this.#clock.clearTimeout(timer);
      this.#waits.delete(look);
      this.checkOpen();
    }
  }

  checkOpen() {
    if (this.isClosed) throw closed();
  }

  close() {
    this.isClosed = true;
    this.#waits.forEach((look) => look());
    for (const member of this.all) member.close();
  }

  #isAgreed() {
    const [majority, leader] = [this.majority(), this.leader()];
    return this.all.every((member) =>
      majority?.includes(member)
        ? leader && member.report?.leader === leader.name
        : !member.isAwake || !member.report?.leader,
    );
  }

  /** @param {Member[]} group */
  #isMajority(group) {
    return 2 * group.length > this.all.length;
  }

  /** The state of the members and their links, for an error. */
  describe() {
    const delayMs = this.network.longestDelayMs();
    return (
      this.all
        .map((member) => {
          if (member.isRemoved) return `${member.name} was removed`;
          if (!member.isAwake) return `${member.name} is ${member.boot ? 'frozen' : 'down'}`;
          const cut = this.all.filter((other) => this.network.delayMs(member, other) === Infinity);
          return `${member.name} ${cut.length > 0 ? `is cut off from ${cut.map(({ name }) => name).join(' and ')}` : 'runs'}`;
        })
        .join(', ') + (delayMs > 0 ? `; links take up to ${delayMs} ms` : '')
    );
  }
}

const closed = () => new Error('this cluster is closed');
