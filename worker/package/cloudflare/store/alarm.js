// The single alarm of a store's Durable Object. Usually only the member uses it. While clients are
// present, it is *shared* with the check of their sockets. The member's wake time is then kept in a
// row, so that an alarm for that check need not start the member.

import { isLost } from '../object/alarms.js';
import { readMemberAlarm, writeMemberAlarm } from './record.js';

/** @import { SubclassAlarm } from './subclass-alarm.js' */

export class Alarm {
  #ctx;
  /**
   * The time of the object's alarm: null if none is set, and undefined until it is loaded.
   *
   * @type {number | null | undefined}
   */
  #at;
  /** The scheduled time of the last alarm that fired. */
  #rungAt = 0;
  /**
   * The row with the member's wake time: null unless the alarm is shared, and undefined until it is
   * read.
   *
   * @type {{ at: number | null } | null | undefined}
   */
  #row;
  /** @type {Pick<ObjectState['storage'], 'getAlarm' | 'setAlarm' | 'deleteAlarm'>} */
  #platform;
  /** @type {SubclassAlarm | undefined} */
  #subclass;

  /** @param {ObjectState} ctx */
  constructor(ctx) {
    this.#ctx = ctx;
    this.#platform = ctx.storage;
  }

  get isShared() {
    return Boolean(this.#saved);
  }

  /** The time at which the member is woken. */
  get memberAt() {
    return (this.#saved ? this.#saved.at : this.#at) ?? null;
  }

  get #saved() {
    if (this.#row === undefined) this.#row = readMemberAlarm(this.#ctx) ?? null;
    return this.#row;
  }

  /** Reads the object's alarm, which the other methods need. */
  async load() {
    if (this.#at !== undefined) return;
    const at = await this.#platform.getAlarm();
    this.#at ??= at;
    // Set a shared alarm again if it is missing, because the platform drops an alarm that fails too
    // often.
    if (this.#at === null && this.isShared) this.ringBy(Date.now());
    this.renewIfLost();
  }

  /**
   * Sets the alarm again if it is overdue and has not fired. It would otherwise block all later
   * alarms, since only the earliest time is set.
   */
  renewIfLost() {
    if (this.#at && isLost(this.#at)) this.#set(Date.now());
  }

  /** Drops the cached state, after a restore or a deletion has changed the storage. */
  reset() {
    this.#at = undefined;
    this.#row = undefined;
    this.#subclass?.reset();
  }

  /**
   * Shares the alarm with a subclass. Saves the platform's alarm methods first, because
   * `SubclassAlarm` replaces them on `ctx.storage`.
   *
   * @param {SubclassAlarm} subclass
   */
  shareWith(subclass) {
    const { storage } = this.#ctx;
    this.#subclass = subclass;
    this.#platform = {
      getAlarm: storage.getAlarm.bind(storage),
      setAlarm: storage.setAlarm.bind(storage),
      deleteAlarm: storage.deleteAlarm.bind(storage),
    };
  }

  /** Deletes the alarm, and all data of the object. */
  deleteAll() {
    return Promise.all([this.#platform.deleteAlarm(), this.#ctx.storage.deleteAll()]);
  }

  /**
   * Sets the time at which the member is woken.
   *
   * @param {number | null} at
   */
  wakeAt(at) {
    if (!this.isShared) return this.#set(at);
    this.#save({ at });
    return at === null ? undefined : this.ringBy(at);
  }

  /**
   * Makes the alarm fire no later than `at`, without changing the member's wake time.
   *
   * @param {number} at
   */
  ringBy(at) {
    if (at < (this.#at ?? Infinity)) this.#set(at);
  }

  share() {
    if (!this.isShared) this.#save({ at: this.memberAt });
  }

  unshare() {
    const { memberAt } = this;
    this.#save(null);
    this.#set(memberAt);
  }

  /**
   * Records that the alarm has fired. Returns whether the member is due to be woken.
   *
   * @param {boolean} isRetry whether this alarm has failed before, perhaps in the member's work
   * @param {number} [scheduledAt]
   */
  onAlarm(isRetry, scheduledAt = 0) {
    this.#rungAt = scheduledAt;
    this.#at = null;
    if (!this.isShared) return true;
    const at = this.memberAt ?? Infinity;
    const isDue = isRetry || at <= Date.now();
    // Clear the time only in memory. The row keeps it until `onMemberWoken`, so that the next alarm
    // wakes the member again if the object is killed before then.
    if (isDue) this.#row = { at: null };
    else this.ringBy(at);
    return isDue;
  }

  /** Records that the member has finished the work that it was woken for. */
  onMemberWoken() {
    if (this.#saved?.at === null) this.#save(this.#saved);
  }

  /** @param {number | null} wanted */
  #set(wanted) {
    const other = this.#subclass?.at ?? null;
    const first = other === null ? wanted : Math.min(other, wanted ?? Infinity);
    // Use a time in the future: the platform loses an alarm that is set to the present, or to the
    // time of the alarm that is firing.
    const soonest = Math.max(Date.now(), this.#rungAt) + 1;
    const at = first === null ? null : Math.max(first, soonest);
    const isAboutToRing = this.#at && this.#at <= soonest && !isLost(this.#at);
    if (at === this.#at || (at === soonest && isAboutToRing)) return;
    this.#at = at;
    if (at === null) this.#platform.deleteAlarm();
    else this.#platform.setAlarm(at);
  }

  /** @param {{ at: number | null } | null} row */
  #save(row) {
    this.#row = row;
    writeMemberAlarm(this.#ctx, row);
  }
}
