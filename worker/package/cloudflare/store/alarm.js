// The one alarm of a store's object. Usually it is the member's. While somebody is present it is
// *shared*: a row then has the member's time, so that a check of the sockets need not start the member.

import { isLost } from '../object/alarms.js';
import { readMemberAlarm, writeMemberAlarm } from './record.js';

export class Alarm {
  #ctx;
  /** @type {number | null | undefined} The time of the object's alarm, once it is read. */
  #at;
  /** The time for which the alarm has rung last. */
  #rungAt = 0;
  /** @type {{ at: number | null } | null | undefined} The row once it is read; null unless shared. */
  #row;
  /** @type {Pick<ObjectState['storage'], 'getAlarm' | 'setAlarm' | 'deleteAlarm'>} */
  #platform;
  /** @type {import('./subclass-alarm.js').SubclassAlarm | undefined} */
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
    // The platform gives up an alarm that fails too often.
    if (this.#at === null && this.isShared) this.ringBy(Date.now());
    this.renewIfLost();
  }

  /** Sets the alarm again if it has not rung. All later wishes would wait for it. */
  renewIfLost() {
    if (this.#at && isLost(this.#at)) this.#set(Date.now());
  }

  /** Forgets all that was read, after a restore or a deletion has changed it. */
  reset() {
    this.#at = undefined;
    this.#row = undefined;
    this.#subclass?.reset();
  }

  /** Keeps the platform's methods, which the subclass's will replace. @param {import('./subclass-alarm.js').SubclassAlarm} subclass */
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

  /** Sets the time at which the member is woken. @param {number | null} at */
  wakeAt(at) {
    if (!this.isShared) return this.#set(at);
    this.#save({ at });
    return at === null ? undefined : this.ringBy(at);
  }

  /** Brings the alarm forward to this time, which does not wake the member. @param {number} at */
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
   * Notes that the alarm has rung. Returns whether it has rung for the member.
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
    // The row keeps its time until `onMemberWoken`, so that the next alarm makes up for a kill.
    if (isDue) this.#row = { at: null };
    else this.ringBy(at);
    return isDue;
  }

  /** Notes that the member has done what the alarm had rung for. */
  onMemberWoken() {
    if (this.#saved?.at === null) this.#save(this.#saved);
  }

  /** @param {number | null} wanted */
  #set(wanted) {
    const other = this.#subclass?.at ?? null;
    const first = other === null ? wanted : Math.min(other, wanted ?? Infinity);
    // The platform loses an alarm that is set to the time for which it rings, or to the present.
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
