// The clock of a store's member, which runs its steps in the object's `EventLoop`.
//
// The platform counts CPU time from one incoming event to the next, and its clock stands still while
// code runs. So steps are counted: after a number of them the rest waits for the next event.

import { REAL_TIME } from '../../client/time.js';
import { POLL_MS } from './memory-queue.js';

/** The steps after one event from which work counts as long, and at which it pauses. */
const [LONG_STEPS, MAX_STEPS] = [40, 200];
/** The syncs after one event that need no timer. The platform joins them by itself. */
const PROMPT_SYNCS = 4;

export class Steps {
  #loop;
  #resident;
  #owner;
  #steps = 0;
  /** The count at which steps pause. */
  #maxSteps = MAX_STEPS;
  #syncs = 0;
  /** The steps that have not run yet, the paused ones included. */
  #pending = 0;
  /** @type {Array<() => void>} Those that wait for the next event, or for memory. */
  #paused = [];
  /** @type {Set<import('../object/event-loop.js').Step>} Those that wait in the loop. */
  #planned = new Set();

  /**
   * @param {import('../object/event-loop.js').EventLoop} loop
   * @param {import('./memory.js').Resident} resident
   * @param {object} owner
   * @param {(isLong: boolean) => void} owner.review is called before and after each step
   * @param {() => void} owner.paused hears that the steps of one event are used up
   */
  constructor(loop, resident, owner) {
    this.#loop = loop;
    this.#resident = resident;
    this.#owner = owner;
  }

  get isIdle() {
    return this.#pending === 0;
  }

  /** Notes an incoming call, a message or an alarm, each of which renews the CPU time. */
  onEvent() {
    this.#steps = 0;
    this.#syncs = 0;
    this.#maxSteps = MAX_STEPS;
    this.#resume();
  }

  /**
   * Notes a call of `ownStore`. It renews no CPU time, so its steps count as long work, which gets
   * alarms. But the caller may be holding those alarms back, so its work must not pause for them.
   */
  noteOwnCall() {
    this.#maxSteps = this.#steps + MAX_STEPS;
    this.#syncs = 0;
    this.#resume();
  }

  /** Lets the steps run within the application's `blockConcurrencyWhile`, where a call may wait for them. */
  shareWithCaller() {
    for (const planned of this.#planned) this.#loop.share(planned);
  }

  /** The option `clock` of a `Host`. */
  clock = {
    now: () => Date.now(),
    /** @param {() => void} then @param {number} ms */
    setTimeout: (then, ms) =>
      REAL_TIME.setTimeout(() => {
        this.#resident.touch();
        then();
      }, ms),
    /** @param {any} timer */
    clearTimeout: (timer) => REAL_TIME.clearTimeout(timer),
    /** @param {() => void} then @param {string} what */
    soon: (then, what) => {
      if (what === 'sync' && this.#syncs++ < PROMPT_SYNCS) queueMicrotask(then);
      else this.run(then);
    },
  };

  /** Runs a step behind the events that wait. @param {() => void} step */
  run(step) {
    this.#pending += 1;
    this.#plan(step);
    this.#review();
  }

  #resume() {
    for (const step of this.#paused.splice(0)) this.#plan(step);
  }

  /** The member may be calling, and cannot be asked now. An alarm is still durable with its answer. */
  #review() {
    queueMicrotask(() => this.#owner.review(this.#steps >= LONG_STEPS));
  }

  /** @param {() => void} step */
  #plan(step) {
    const planned = this.#loop.soon(() => {
      this.#planned.delete(planned);
      const { hasOwnCall } = this.#resident;
      if (this.#steps >= this.#maxSteps && !hasOwnCall) {
        this.#paused.push(step);
        this.#owner.paused();
      } else if (this.#resident.mayRun() || hasOwnCall) {
        this.#steps += 1;
        this.#pending -= 1;
        step();
        this.#review();
      } else {
        this.#paused.push(step);
        REAL_TIME.setTimeout(() => this.#resume(), POLL_MS);
      }
    });
    this.#planned.add(planned);
  }
}
