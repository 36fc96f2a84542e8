// The clock of a store's member, which runs its steps in the object's `EventLoop`.
//
// The platform counts CPU time from one incoming event to the next, and its clock stands still
// while code runs. So steps are counted instead of timed: after `MAX_STEPS`, the rest waits for the
// next event.

import { REAL_TIME } from '../../client/time.js';
import { POLL_MS } from './memory-queue.js';

/** @import { EventLoop, Step } from '../object/event-loop.js' */
/** @import { Resident } from './memory.js' */

/**
 * The number of steps since the last event at which work counts as long, and the number at which it
 * pauses.
 */
const [LONG_STEPS, MAX_STEPS] = [40, 200];
/**
 * The number of syncs after each event that run as microtasks, without a timer. The platform
 * batches their commits by itself.
 */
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
  /**
   * The steps that wait for the next event, or for memory.
   *
   * @type {Array<() => void>}
   */
  #paused = [];
  /**
   * The steps that are queued in the event loop.
   *
   * @type {Set<Step>}
   */
  #planned = new Set();

  /**
   * @param {EventLoop} loop
   * @param {Resident} resident
   * @param {object} owner
   * @param {(isLong: boolean) => void} owner.review is called before and after each step
   * @param {() => void} owner.paused is called when the steps of one event are used up
   */
  constructor(loop, resident, owner) {
    this.#loop = loop;
    this.#resident = resident;
    this.#owner = owner;
  }

  get isIdle() {
    return this.#pending === 0;
  }

  /**
   * Records an incoming call, message or alarm. Each resets the platform's CPU time limit, so
   * paused steps resume.
   */
  onEvent() {
    this.#steps = 0;
    this.#syncs = 0;
    this.#maxSteps = MAX_STEPS;
    this.#resume();
  }

  /**
   * Records a call of `ownStore`. It does not reset the CPU time limit, so its steps add to the
   * count, and long work gets its alarms. But its steps must not pause until such an alarm, because
   * the caller may be blocking alarms.
   */
  onOwnCall() {
    this.#maxSteps = this.#steps + MAX_STEPS;
    this.#syncs = 0;
    this.#resume();
  }

  /**
   * Lets the steps run within the application's `blockConcurrencyWhile`, where a call may wait for
   * them.
   */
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

  /**
   * Runs a step after the events that are already waiting.
   *
   * @param {() => void} step
   */
  run(step) {
    this.#pending += 1;
    this.#plan(step);
    this.#review();
  }

  #resume() {
    for (const step of this.#paused.splice(0)) this.#plan(step);
  }

  /**
   * Calls `review` in a microtask, because the member may be in the middle of a call to its host,
   * and must not be re-entered. An alarm that is set then is still committed together with the
   * member's answer.
   */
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
