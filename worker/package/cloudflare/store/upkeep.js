// Schedules the alarm of a store's object. The alarm wakes the store for planned work, and is a
// watchdog for long work:
//
//   long work begins ──► alarm in 2 s ──► renews the CPU time, or restarts the work after a kill
//                             ▲              │ progress: again in 2 s
//                             └──────────────┤ none: after twice the time, up to an hour
//                                            ▼ at rest: the alarm of the schedule
//
// The platform repeats a failed alarm only six times, so each alarm sets the next one before it
// does any work.

import { REAL_TIME } from '../../client/time.js';
import { readUpkeep, writeUpkeep } from './record.js';
import { Steps } from './steps.js';

/** @import { EventLoop } from '../object/event-loop.js' */
/** @import { Tables } from '../object/tables.js' */
/** @import { Alarm } from './alarm.js' */
/** @import { Resident } from './memory.js' */
/** @import { UpkeepRecord } from './record.js' */

const [PULSE_MS, BACKOFF_MAX_MS] = [2000, 3_600_000];

/**
 * @typedef {object} Member
 * @property {{ leaseCount: number }} host
 * @property {() => number | null | undefined} alarmAt its schedule: null for never, or not known yet
 * @property {() => { isBusy: boolean, requestedGeneration: number, finishedJobs: number } | undefined} work
 */

export class Upkeep {
  /**
   * The member, while it runs.
   *
   * @type {Member | undefined}
   */
  member;
  steps;
  #ctx;
  #tables;
  #alarm;
  /** @type {UpkeepRecord | undefined} */
  #record;
  #finishedJobs = 0;
  #hasProgressed = false;
  #isSweeping = false;
  /**
   * The callbacks of the transfers in progress. Each alarm calls them.
   *
   * @type {Set<() => void>}
   */
  #transfers = new Set();
  /** Lets the alarm handler return before its work has ended, so that the next alarm can fire. */
  #release = () => {};

  /**
   * @param {ObjectState} ctx
   * @param {Tables} tables
   * @param {Resident} resident
   * @param {Alarm} alarm
   * @param {EventLoop} loop
   */
  constructor(ctx, tables, resident, alarm, loop) {
    this.#ctx = ctx;
    this.#alarm = alarm;
    this.#tables = tables;
    this.steps = new Steps(loop, resident, {
      review: (isLong) => this.review(isLong),
      paused: () => {
        this.#recordProgress();
        this.#guard();
        this.#alarmBy(Date.now());
      },
    });
  }

  /** The generation of the store's file that a pending defragmentation is to create, or 0. */
  get requestedGeneration() {
    return this.#saved.requestedGeneration;
  }

  /** Whether an alarm would resume the member's work if the object were killed now. */
  get isGuarded() {
    return (this.#record?.attempts ?? 0) > 0;
  }

  get hasTransfers() {
    return this.#transfers.size > 0;
  }

  get #saved() {
    return (this.#record ??= readUpkeep(this.#ctx));
  }

  /** Reads the object's alarm, which the other methods need. */
  load() {
    return this.#alarm.load();
  }

  /** Forgets the record and the alarm, after a restore or a deletion has changed them. */
  reset() {
    this.#record = undefined;
    this.#alarm.reset();
  }

  /** Sets the watchdog alarm if there is long work, and records its progress. */
  review(isLong = false) {
    const { isBusy, requestedGeneration, finishedJobs } = this.member?.work() ?? {};
    if (finishedJobs && finishedJobs !== this.#finishedJobs) this.#recordProgress();
    this.#finishedJobs = finishedJobs ?? 0;
    if (isLong || isBusy || this.#tables.hasGarbage) this.#guard();
    if (requestedGeneration !== undefined) this.#save({ requestedGeneration });
    if (this.#tables.hasGarbage && !this.#isSweeping) this.#sweep();
  }

  /**
   * Sets the alarm for planned work. An alarm that is too early is left as it is, because each
   * change costs a written row.
   */
  plan() {
    const at = this.member?.alarmAt();
    if (typeof at === 'number') {
      this.#alarmBy(at);
    } else if (at === null && this.#alarm.memberAt && !this.isGuarded && !this.hasTransfers) {
      this.#alarm.wakeAt(null);
    }
  }

  /**
   * Keeps alarms firing during a transfer, which runs its own steps. Returns a function that stops
   * them.
   *
   * @param {() => void} pulse is called at each alarm
   * @param {number} quietMs the delay before the first alarm is set, so that short work needs none
   */
  beginTransfer(pulse, quietMs) {
    this.#transfers.add(pulse);
    const begin = () => this.#alarmBy(Date.now() + PULSE_MS);
    const timer = quietMs > 0 ? REAL_TIME.setTimeout(begin, quietMs) : void begin();
    return () => {
      REAL_TIME.clearTimeout(timer);
      this.#transfers.delete(pulse);
      this.plan();
    };
  }

  /**
   * Handles an alarm that has fired for the member.
   *
   * @param {boolean} isRetry whether this alarm has failed before
   * @param {() => Promise<unknown>} wake starts the member, and resolves when it has no more steps
   */
  async alarm(isRetry, wake) {
    for (const pulse of this.#transfers) pulse();
    if (this.hasTransfers) this.#alarmBy(Date.now() + PULSE_MS);
    const { attempts } = this.#saved;
    if (isRetry || attempts > 0) {
      this.#save({ attempts: this.#hasProgressed ? 1 : attempts + 1 });
      this.#hasProgressed = false;
      this.#guard();
      // Make the next alarm durable first. If a step killed the object, the alarm would be rolled
      // back with it.
      await this.#ctx.storage.sync();
    }
    const released = new Promise((resolve) => {
      this.#release = () => resolve(undefined);
    });
    const rested = wake().then(
      () => this.#rest(),
      (error) => {
        console.error('kvorum: a store cannot start, and tries again later:', error.message);
        this.#guard();
      },
    );
    if (!this.isGuarded) await Promise.race([rested, released]);
  }

  #rest() {
    this.review();
    if (!this.member?.work()?.isBusy && !this.#tables.hasGarbage) this.#save({ attempts: 0 });
    this.plan();
  }

  #guard() {
    if (this.#saved.attempts === 0) this.#save({ attempts: 1 });
    const delay = PULSE_MS * 2 ** (this.#saved.attempts - 1);
    this.#alarmBy(Date.now() + Math.min(delay, BACKOFF_MAX_MS));
    this.#release();
  }

  #recordProgress() {
    this.#hasProgressed = true;
    if (this.#saved.attempts <= 1) return;
    this.#save({ attempts: 1 });
    this.#guard();
  }

  #sweep() {
    this.#isSweeping = true;
    this.steps.run(() => {
      this.#isSweeping = false;
      if (!this.#tables.hasGarbage) return;
      this.#tables.sweep();
      this.#recordProgress();
    });
  }

  /** @param {number} at */
  #alarmBy(at) {
    if (at < (this.#alarm.memberAt ?? Infinity)) this.#alarm.wakeAt(at);
  }

  /** @param {Partial<UpkeepRecord>} changes */
  #save(changes) {
    const [before, after] = [this.#saved, { ...this.#saved, ...changes }];
    if (
      after.attempts === before.attempts &&
      after.requestedGeneration === before.requestedGeneration
    )
      return;
    this.#record = after;
    writeUpkeep(this.#ctx, after);
  }
}
