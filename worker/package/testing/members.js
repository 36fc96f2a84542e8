// The members of a test as a whole. The rules give the orders of which a fault consists, and this file
// carries them out. With a `Clock`, their waits advance it.

import { toBytes, toText } from '../client/bytes.js';
import { Channel } from '../host/channel.js';
import { Lines } from './lines.js';
import { Member } from './member.js';
import { refusal } from './refusals.js';

/** @import { Task } from '../generated/kvorum_faults.js' */
/** @import { Line } from './line.js' */
/** @import { Settings, Shared } from './member.js' */
/** @import { SavedMember } from './state.js' */

/**
 * @typedef {object} FaultOptions
 * @property {Line} [line] the one that `cut-client` picks
 * @property {boolean} [isInWords] whether the test has written the words, which an error then uses too
 */

export class Members {
  isClosed = false;

  #clock;
  /** @type {Array<{ ends: [number, number], channel?: Channel }>} */
  #links;
  /**
   * The waits that look at the members again after each change.
   *
   * @type {Set<() => void>}
   */
  #waits = new Set();
  #onAnswer = () => {};

  /**
   * @param {Settings} settings
   * @param {SavedMember[]} saved
   */
  constructor(settings, saved) {
    this.#clock = settings.clock;
    this.rules = settings.rules;
    this.lines = new Lines(settings.platform);
    /** The state for `rewind`. */
    this.saved = saved;
    /** @type {Shared} */
    const shared = {
      ...settings,
      names: saved.map((_, index) => `m${index + 1}`),
      lines: this.lines,
      changed: () => this.#waits.forEach((look) => look()),
      answered: () => this.#onAnswer(),
    };
    /** @type {Member[]} */
    this.all = saved.map((member, index) => new Member(index, member, shared));
    this.#links = saved.flatMap((_, other) =>
      saved.slice(0, other).map((_, one) => ({ ends: [one, other] })),
    );
  }

  /**
   * Causes a fault, and resolves with the names or addresses that it returns.
   *
   * @param {string | Uint8Array} words
   * @param {FaultOptions} [options]
   */
  async cause(words, options) {
    const bytes = toBytes(words);
    const [fault] = toText(bytes).trim().split(/\s/, 1);
    // Watches that were just asked for count as open.
    if (fault === 'compact') await this.#clock.settled();
    this.checkOpen();
    this.rules.fault(bytes);
    return this.run(fault, options);
  }

  /**
   * Carries out all orders of the start, or of a fault that has begun.
   *
   * @param {string} fault its name
   * @param {FaultOptions} [options]
   * @returns {Promise<string[]>}
   */
  async run(fault, { line, isInWords } = {}) {
    /** @type {string[] | undefined} */
    let words;
    /** @type {string | undefined} */
    let reason;
    let failure;
    for (let hasWaited = false; ;) {
      const task = this.rules.step(this.#clock.now(), words, reason);
      if (task.type === 'refusal')
        throw failure ?? (isInWords ? new Error(task.text) : refusal(task, fault, this));
      if (task.type === 'end') {
        if (hasWaited) await this.#clock.settled();
        this.checkOpen();
        return task.words;
      }
      words = reason = undefined;
      try {
        // Orders that take no time follow each other at once, so that no client gets in between.
        const result = this.#carryOut(task, line);
        hasWaited ||= result instanceof Promise;
        words = (result instanceof Promise ? await result : result) ?? undefined;
      } catch (error) {
        failure = error;
        reason = error instanceof Error ? error.message : `${error}`;
      }
      this.checkOpen();
    }
  }

  /** The member that a client of all members asks. */
  preferred() {
    const { all, rules } = this;
    const first = rules.leader() ?? rules.majority()[0];
    return (
      all[first] ?? all.find(({ isAwake }) => isAwake) ?? all.find(({ boot }) => boot) ?? all[0]
    );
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
      (member.isFrozen || !member.hasLeader) &&
      (this.all[this.rules.leader() ?? -1] ?? member) !== member;
    // A member that reports a change cannot take a client's message at the same time.
    const look = () =>
      hasStalled() && queueMicrotask(() => hasStalled() && this.#waits.delete(look) && leave());
    this.#waits.add(look);
    return () => this.#waits.delete(look);
  }

  checkOpen() {
    if (this.isClosed) throw new Error('this cluster is closed');
  }

  /**
   * Lets other events run if the caller is polling.
   *
   * @returns {Promise<void>}
   */
  yieldInLoop() {
    return new Promise((resolve) => (this.#clock.microtask ?? queueMicrotask)(resolve));
  }

  close() {
    this.isClosed = true;
    this.saved = [];
    this.#waits.forEach((look) => look());
    for (const member of this.all) member.close();
  }

  /** The state of the members and their links, for an error. */
  describe() {
    const states = this.all.map(({ name, isAwake, boot }, one) => {
      if (this.rules.isRemoved(one)) return `${name} was removed`;
      if (!isAwake) return `${name} is ${boot ? 'frozen' : 'down'}`;
      const cut = this.all.filter((_, other) => this.rules.delay(one, other) === Infinity);
      const names = cut.map((other) => other.name).join(' and ');
      return `${name} ${names ? `is cut off from ${names}` : 'runs'}`;
    });
    const delays = this.#links.map(({ ends }) => this.rules.delay(...ends));
    const delayMs = Math.max(0, ...delays.filter(Number.isFinite));
    return states.join(', ') + (delayMs > 0 ? `; links take up to ${delayMs} ms` : '');
  }

  /**
   * @param {Task} task
   * @param {Line} [line]
   * @returns {string[] | void | Promise<string[] | void>}
   */
  #carryOut({ type, members: indexes, ms, name, turn }, line) {
    const members = indexes.map((index) => this.all[index]);
    switch (type) {
      case 'start':
        return this.#start(members);
      case 'crash':
        return members[0].crash();
      case 'freeze':
      case 'thaw':
        return members[0].freeze(type === 'freeze');
      case 'dropConnections':
        return members[0].dropConnections();
      case 'links':
        return this.#updateLinks();
      case 'flush':
        return members[0].boot?.interceptor.flush();
      case 'call':
        return this.#wait(ms, (end) => {
          this.#onAnswer = () => this.rules.isAnswered() && end();
          for (const { boot } of members) boot?.interceptor.flush();
          this.#onAnswer();
        });
      case 'sleep':
        return this.#wait(ms, () => {});
      case 'pause':
        return this.#wait(ms, (end) => this.#waits.add(end));
      case 'save':
        this.saved = this.all.map((member) => member.save());
        return undefined;
      case 'restore':
        return this.all.forEach((member, index) => member.restore(this.saved[index]));
      case 'endpoints':
        return this.#openPorts(this.lines.named(`${name}`));
      case 'cutClient':
        line ??= name === undefined ? this.lines.any(turn) : this.lines.named(name);
        line.cut();
        return [line.name];
      case 'healClients':
        return this.lines.heal();
      default:
        // The order `open`: a member's ports are open from its start on.
        return undefined;
    }
  }

  /** @param {Member[]} members which are down */
  async #start(members) {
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
      this.#connect(member);
    }
  }

  /**
   * Links a member that has just started to all that run.
   *
   * @param {Member} member
   */
  #connect(member) {
    for (const link of this.#links) {
      const [one, other] = link.ends.map((index) => this.all[index]);
      if (![one, other].includes(member) || !one.boot || !other.boot) continue;
      link.channel = new Channel(this.#clock);
      link.channel.delayMs = this.rules.delay(...link.ends);
      one.boot.host.addPeer(link.channel.port1, other.name);
      other.boot.host.addPeer(link.channel.port2, one.name);
    }
  }

  #updateLinks() {
    for (const { ends, channel } of this.#links)
      if (channel) channel.delayMs = this.rules.delay(...ends);
  }

  /** @param {Line} line */
  async #openPorts(line) {
    for (const member of this.all) {
      // A member that is down only chooses its address.
      await member.listen(line).finally(() => member.boot || member.crash());
    }
    return this.all.flatMap(({ name }) => line.urls.get(name) ?? []);
  }

  /**
   * Lets time pass until `end` is called, the cluster is closed, or `ms` are over.
   *
   * @param {number} ms
   * @param {(end: () => void) => unknown} begin
   */
  async #wait(ms, begin) {
    let end = () => {};
    const ended = new Promise((resolve) => {
      end = () => resolve(undefined);
    });
    const timer = this.#clock.setTimeout(end, Math.max(ms, 0));
    const look = () => this.isClosed && end();
    this.#waits.add(look);
    try {
      begin(end);
      await (this.#clock.advanceUntil?.(ended, Math.max(ms, 0) + 1) ?? ended);
    } finally {
      this.#clock.clearTimeout(timer);
      for (const wait of [look, end]) this.#waits.delete(wait);
    }
  }
}
