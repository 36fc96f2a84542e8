// The option `on`: the reactions of a running store, their saved cursors, and their alarm.
//
//   a change ──► alarm in 5 s ──► wakes the store if it was killed, and saves the cursors
//                    ▲                │ a reaction still has work
//                    └────────────────┤
//                                     ▼ none: no alarm, or that of a pause after a failure
//
// The cursor of a reaction that a deployment has removed is kept, in case the deployment is rolled
// back.

import { sleep } from '../../client/pauses.js';
import { REAL_TIME } from '../../client/time.js';
import { Chains } from './chains.js';
import { Expiries } from './expiries.js';
import { Reaction } from './reaction.js';
import { readCursors, readFields, writeCursors } from './record.js';

/** @import { Answer } from './calls.js' */
/** @import { Settings } from './options.js' */
/** @import { Cursor, Shared } from './reaction.js' */
/** @import { Parts, Running } from './running.js' */

const [GUARD_MS, RETRY_MS] = [5000, 1000];
/** The most cursors of removed reactions that are kept. */
const REMOVED_MAX = 16;
/** The revision of a store that has never changed. */
const EMPTY = 1;

export class Reactions {
  #running;
  #handlers;
  /** @type {Shared} */
  #shared;
  /** @type {Promise<void> | undefined} */
  #started;
  /**
   * The saved cursors, by prefix.
   *
   * @type {Map<string, Cursor>}
   */
  #cursors;
  #prefixes;
  /** @type {Reaction[]} */
  #all = [];
  /** @type {number | undefined} */
  #guardAt;
  /**
   * The number of checks in progress. Until they end, the alarm must not be cleared, because it may
   * still be needed.
   */
  #checks = 0;
  #isStopped = false;

  /**
   * @param {Running} running
   * @param {Parts} parts
   * @param {Settings} settings
   */
  constructor(running, { ctx, ending, reactionCalls }, { reactions: handlers, onFailure }) {
    this.#running = running;
    this.#handlers = handlers;
    this.#prefixes = handlers.map(([prefix]) => prefix);
    this.#cursors = new Map(readCursors(running.ctx));
    const removed = [...this.#cursors.keys()].filter((prefix) => !this.#prefixes.includes(prefix));
    for (const prefix of removed.slice(0, -REMOVED_MAX)) this.#cursors.delete(prefix);
    this.chains = new Chains(
      this.#prefixes.map((prefix) => [prefix, this.#cursors.get(prefix)?.brake]),
    );
    const expiries = new Expiries(ctx, Boolean(readFields(ctx)));
    this.#shared = {
      running,
      ending,
      calls: reactionCalls,
      chains: this.chains,
      expiries,
      onFailure,
    };
  }

  /**
   * Starts the reactions, right after the member. Resolves when each has a cursor. Writes must wait
   * for that, or a new reaction would miss them.
   */
  start() {
    this.#keepHistory();
    const started = this.#begin();
    this.#started = started;
    this.#checking(() => started);
    return started;
  }

  get isWorking() {
    return this.#all.some((reaction) => reaction.isWorking);
  }

  /** The time of the alarm: null for none, and undefined if that is not known yet. */
  get alarmAt() {
    const times = [this.#guardAt, ...this.#all.map(({ retryAt }) => retryAt)];
    const at = Math.min(...times.map((time) => time ?? Infinity));
    if (at < Infinity) return at;
    return this.#checks > 0 || !this.#started ? undefined : null;
  }

  /**
   * Adds the reactions that fail or are slowed down to the errors in an answer to `Status`.
   *
   * @param {Answer} answer
   */
  addToStatus({ code, text }) {
    const errors = this.#all.flatMap((reaction) => reaction.problem ?? []);
    if (code !== 0 || errors.length === 0) return { code, text };
    const status = JSON.parse(text);
    return {
      code,
      text: JSON.stringify({ ...status, errors: [...(status.errors ?? []), ...errors] }),
    };
  }

  /**
   * Describes a reaction that is failing or throttled, if there is one. Its error is left out,
   * because it may contain a secret.
   */
  paused() {
    const reaction = this.#all.find(({ problem }) => problem);
    const state = reaction?.cursor.failure ? 'fails' : 'is slowed down';
    return reaction && `the reaction to ${JSON.stringify(reaction.prefix)} ${state}`;
  }

  /**
   * Records the revisions at which leases have expired.
   *
   * @param {number} first
   * @param {number} last
   */
  onExpiries(first, last) {
    if (last >= this.#oldest) this.#shared.expiries.add(first, last);
  }

  /** Saves the cursors, if the store exists. */
  save() {
    writeCursors(this.#running.ctx, [...this.#cursors]);
  }

  /**
   * Sets the alarm for a write. Both become durable together, so the reactions run even if the
   * object is killed.
   */
  onWrite() {
    if (this.#guardAt !== undefined || this.#isStopped) return;
    this.#guardAt = Date.now() + GUARD_MS;
    this.#running.setAlarm();
  }

  /** Sets the alarm if a reaction lags, for changes that no call has made, such as an expiry. */
  check() {
    return this.#checking(async () => {});
  }

  /**
   * Handles an alarm.
   *
   * @param {() => Promise<void>} wake lets the member do its work
   */
  alarm(wake) {
    this.#guardAt = undefined;
    return this.#checking(async () => {
      await this.#started;
      for (const reaction of this.#all) reaction.resume();
      // Let the member finish its work first, because it reports no progress for a watch that is
      // still catching up.
      await wake();
      for (const reaction of this.#all) reaction.requestProgress();
    });
  }

  abandon() {
    this.#isStopped = true;
    for (const reaction of this.#all) reaction.abandon();
  }

  stop() {
    this.#isStopped = true;
    for (const reaction of this.#all) reaction.stop();
  }

  async #begin() {
    const isNew = (/** @type {string} */ prefix) => !this.#cursors.has(prefix);
    if (this.#prefixes.some(isNew)) {
      // If the store already exists, a new reaction has missed its earlier changes, and so begins
      // with a gap.
      const exists = Boolean(readFields(this.#running.ctx));
      const revision = exists ? await this.#appliedRevision() : EMPTY;
      if (revision === undefined || this.#isStopped) return;
      const cursor = { next: revision + 1, hasGap: exists || undefined };
      for (const prefix of this.#prefixes.filter(isNew)) this.#move(prefix, cursor);
    }
    this.#all = this.#handlers.map(([prefix, handler]) => {
      const cursor = /** @type {Cursor} */ (this.#cursors.get(prefix));
      const save = (/** @type {typeof cursor} */ moved) => this.#move(prefix, moved);
      return new Reaction(this.#shared, { prefix, handler, cursor }, save);
    });
    for (const reaction of this.#all) reaction.resume();
  }

  /**
   * The store's revision, without waiting for overdue leases to expire. Undefined if the member has
   * stopped.
   */
  async #appliedRevision() {
    const running = this.#running;
    while (running.host.runs) {
      const { code, text } = await running.ask('/v3/lease/timetolive', '{}');
      if (code === 0) return Number(JSON.parse(text).header.revision);
      // A store with users may refuse that call.
      const revision = await running.revision().catch(() => sleep(RETRY_MS, REAL_TIME));
      if (typeof revision === 'number') return revision;
    }
    return undefined;
  }

  /** @param {string} prefix @param {Cursor} cursor */
  #move(prefix, cursor) {
    this.#cursors.set(prefix, cursor);
    this.save();
    this.#keepHistory();
    this.chains.forgetBefore(this.#oldest);
    this.#shared.expiries.forgetBefore(this.#oldest);
  }

  /** The first revision that a reaction still needs, or 0 before any has a cursor. */
  get #oldest() {
    const next = this.#prefixes.flatMap((prefix) => this.#cursors.get(prefix)?.next ?? []);
    return next.length > 0 ? Math.min(...next) : 0;
  }

  #keepHistory() {
    this.#running.host.keepHistoryFrom(this.#oldest);
  }

  /**
   * Does the work, and then sets the alarm if a reaction lags.
   *
   * @param {() => Promise<void>} work
   */
  async #checking(work) {
    this.#checks += 1;
    try {
      await work();
      const revision = await this.#running.revision().catch(() => Infinity);
      if (this.#all.some((reaction) => reaction.lags(revision))) this.onWrite();
    } finally {
      this.#checks -= 1;
    }
    if (!this.#isStopped) this.#running.setAlarm();
  }
}
