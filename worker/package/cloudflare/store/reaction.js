// One reaction of a running store: it watches its prefix, and calls its function for each change.
// The cursor is saved after each call, so if the object is killed, one change is repeated and none
// is missed.

import { endOfPrefix, toBase64, toBytes } from '../../client/bytes.js';
import { kindOfText, oversizedRevision } from '../../client/error-kinds.js';
import { WATCH } from './calls.js';
import { changeOf } from './rule.js';

/** @import { Reaction as Handler, StoreOptions } from '../index.js' */
/** @import { Services } from '../object/services.js' */
/** @import { Answer } from './calls.js' */
/** @import { Brake, Chains } from './chains.js' */
/** @import { Ending } from './ending.js' */
/** @import { Expiries } from './expiries.js' */
/** @import { ReactionCalls } from './reaction-calls.js' */
/** @import { Running } from './running.js' */

/**
 * @typedef {object} Cursor
 * @property {number} next the first revision that has not been handled completely
 * @property {number} [done] the changes of that revision that have been handled
 * @property {true} [hasGap] set until the function has been notified that it has missed changes
 * @property {number} [gapAt] the revision of the last gap that was reported to the function
 * @property {Failure} [failure] the failure for the gap if there is one, or else for the next
 *   change
 * @property {Brake} [brake]
 * @typedef {object} Failure
 * @property {number} count
 * @property {number} retryAt
 * @property {string} message
 * @property {string} [isolate] the ID of the isolate in which the call has failed
 * @property {string} [key] the key of the change, in base64
 * @typedef {object} Shared what the reactions of a store have in common
 * @property {Running} running
 * @property {Ending} ending
 * @property {ReactionCalls} calls
 * @property {Chains} chains
 * @property {Expiries} expiries
 * @property {StoreOptions['onFailure']} onFailure
 */

/**
 * The first and the longest pause after a failure. A deployment does not wake a store, so a
 * reaction that was fixed may have to wait for the longest pause.
 */
const [PAUSE_MS, PAUSE_MAX_MS] = [1000, 300_000];
/** A throttled chain is reported in the store's status once its pause is this long. */
const REPORTED_MS = 1000;
/** The longest key that is saved with a failure. */
const KEY_CHARACTERS = 2048;
/** The time after which a call counts as failed. */
const TIMEOUT_MS = 300_000;
/** The most characters of events that are buffered before the watch is paused. */
const WAITING_CHARACTERS = 256 * 1024;
/** After this many calls in a row, the reaction yields to the object's other events. */
const CALLS_IN_A_ROW = 16;
const MESSAGE_CHARACTERS = 300;
const KILLED = 'the object ended during the call';
/** The ID in the answer to a progress request. */
const ALL = '-1';

/** @type {string | undefined} */
let isolate;
/**
 * A random ID of this isolate, by which a new deployment is detected. It is created lazily, because
 * a module cannot get random numbers while it is loading.
 */
const isolateId = () => (isolate ??= crypto.randomUUID());

export class Reaction {
  #running;
  #shared;
  #handler;
  #save;
  /**
   * The watch of the prefix. Undefined during a pause.
   *
   * @type {ReturnType<Services['open']> | undefined}
   */
  #stream;
  /**
   * During a pause, the watch of the key whose change has failed.
   *
   * @type {{ end(): unknown } | undefined}
   */
  #failedWatch;
  /**
   * The key of the change at the cursor, in base64.
   *
   * @type {string | undefined}
   */
  #key;
  /** @type {Answer[]} */
  #answers = [];
  #waitingCharacters = 0;
  #isWorking = false;
  #isStopped = false;
  #calls = 0;
  /** Whether the last call was made with a failure in the saved cursor. */
  #wasSuspect = false;
  /** The number of events at the cursor's revision that the watch has delivered. */
  #delivered = 0;
  /** @type {{ controller: AbortController, deadline: number } | undefined} */
  #call;

  /**
   * @param {Shared} shared
   * @param {{ prefix: string, handler: Handler, cursor: Cursor }} reaction
   * @param {(cursor: Cursor) => void} save
   */
  constructor(shared, { prefix, handler, cursor }, save) {
    this.#shared = shared;
    this.#running = shared.running;
    this.#handler = handler;
    this.#save = save;
    this.prefix = prefix;
    this.cursor = cursor;
  }

  get isWorking() {
    return this.#isWorking;
  }

  /**
   * When the pause ends. In a new isolate the code may have been fixed, so a failure is retried at
   * once. That does not apply if the object was killed, because the call itself may have ended the
   * old isolate.
   */
  get retryAt() {
    const { failure, brake } = this.cursor;
    if (this.#stream) return undefined;
    const isOfOtherCode = failure?.isolate !== isolateId() && !wasKilled(failure?.message);
    return Math.max(isOfOtherCode ? 0 : (failure?.retryAt ?? 0), brake?.retryAt ?? 0) || undefined;
  }

  /** The line for the store's status, if the reaction fails or is slowed down. */
  get problem() {
    const { failure, brake, hasGap } = this.cursor;
    const name = `kvorum: the reaction to ${JSON.stringify(this.prefix)}`;
    if (failure) {
      const attempts = `attempt ${failure.count}, the next at ${new Date(failure.retryAt).toISOString()}`;
      return `${name} failed (${attempts}): ${failure.message}${hasGap ? "; the change has the type 'gap', and no value" : ''}`;
    }
    if (!brake || brake.chain.pauseMs < REPORTED_MS) return undefined;
    const { puts, pauseMs } = brake.chain;
    return `${name} keeps causing itself (over ${puts} puts from one change), and pauses for ${pauseMs / 1000} s after each; let it ignore its own writes`;
  }

  /**
   * Whether the reaction has unhandled changes, and is not paused.
   *
   * @param {number} revision the store's current revision
   */
  lags(revision) {
    const { next, hasGap = false } = this.cursor;
    return Boolean(this.#stream) && (hasGap || next <= revision);
  }

  /** Starts the watch unless the reaction is paused, and aborts a call that has timed out. */
  resume() {
    if (this.#isStopped) return;
    if (this.#call && Date.now() >= this.#call.deadline)
      this.#call.controller.abort(new Error(`the call took more than ${TIMEOUT_MS / 1000} s`));
    if (this.#stream) return;
    if (Date.now() >= (this.retryAt ?? 0)) this.#watch();
    else this.#watchFailedKey();
  }

  /** Requests progress, so that the cursor can advance past changes of other keys. */
  requestProgress() {
    this.#stream?.sayAsHost('{"progress_request":{}}');
  }

  /** Ends all work. It touches no timer and no signal, so another object may call it. */
  abandon() {
    this.#isStopped = true;
  }

  stop() {
    this.abandon();
    this.#call?.controller.abort(new Error('kvorum: the store has stopped'));
  }

  /**
   * Ends the pause early if the key of the failed change is deleted, as when somebody removes a bad
   * job.
   */
  #watchFailedKey() {
    const key = this.cursor.failure?.key;
    if (!key || this.#failedWatch) return;
    const onAnswer = (/** @type {Answer} */ { code, text }) => {
      if (code === 0 && JSON.parse(text).events && !this.#isStopped) this.#watch();
    };
    const stream = (this.#failedWatch = this.#running.services.open(WATCH, onAnswer, undefined));
    stream.sayAsHost(JSON.stringify({ create_request: { key, filters: ['NOPUT'] } }));
  }

  #watch() {
    this.#failedWatch?.end();
    this.#failedWatch = undefined;
    const key = toBytes(this.prefix || '\0');
    const create = {
      key: toBase64(key),
      range_end: toBase64(endOfPrefix(this.prefix)),
      start_revision: this.cursor.next,
      prev_kv: true,
      fragment: true,
    };
    this.#delivered = 0;
    const onAnswer = (/** @type {Answer} */ answer) => this.#onAnswer(answer);
    this.#stream = this.#running.services.open(WATCH, onAnswer, undefined);
    this.#stream.sayAsHost(JSON.stringify({ create_request: create }));
  }

  #endWatch() {
    this.#stream?.end();
    this.#stream = undefined;
    this.#answers = [];
    this.#waitingCharacters = 0;
  }

  /** @param {Answer} answer */
  #onAnswer(answer) {
    this.#answers.push(answer);
    this.#waitingCharacters += answer.text.length;
    if (this.#waitingCharacters > WAITING_CHARACTERS) this.#stream?.hold(true);
    if (!this.#isWorking) this.#work();
  }

  async #work() {
    this.#isWorking = true;
    try {
      while (this.#answers.length > 0 && !this.#isStopped) {
        const answer = /** @type {Answer} */ (this.#answers.shift());
        const isHeld = this.#waitingCharacters > WAITING_CHARACTERS;
        this.#waitingCharacters -= answer.text.length;
        if (isHeld && this.#waitingCharacters <= WAITING_CHARACTERS) this.#stream?.hold(false);
        await this.#handle(answer);
      }
    } catch (error) {
      if (!this.#isStopped) this.#pause(error);
    } finally {
      this.#isWorking = false;
    }
  }

  /** @param {Answer} answer */
  async #handle({ code, text }) {
    if (code !== 0) throw new Error(text);
    const response = JSON.parse(text);
    const oversized = oversizedRevision(response.cancel_reason);
    const afterGap = oversized ? oversized + 1 : Number(response.compact_revision ?? 0);
    if (afterGap > 0) {
      const { hasGap, failure } = this.cursor;
      this.#move({ next: afterGap, hasGap: true, failure: hasGap && failure });
      this.#endWatch();
      return this.#watch();
    }
    if (response.canceled) throw new Error(response.cancel_reason);
    if (this.cursor.hasGap) await this.#deliverGap();
    const next = Number(response.header.revision) + 1;
    if (response.watch_id === ALL && next > this.cursor.next) this.#move({ next });
    return this.#handleEvents(response.events ?? [], Boolean(response.fragment));
  }

  /**
   * @param {any[]} events
   * @param {boolean} isFragment whether the last revision may go on
   */
  async #handleEvents(events, isFragment) {
    for (const [index, { type, kv, prev_kv: before }] of events.entries()) {
      const revision = Number(kv.mod_revision);
      if (revision > this.cursor.next) this.#delivered = 0;
      this.#delivered += 1;
      if (revision === this.cursor.next && this.#delivered <= (this.cursor.done ?? 0)) continue;
      // Advance the cursor first, so that a pause does not keep earlier history from being
      // compacted.
      if (revision > this.cursor.next) this.cursor = { ...this.cursor, next: revision, done: 0 };
      const brake = await this.#shared.chains.brakeOf(this.prefix);
      if (brake) {
        this.#slowDown(brake);
        return;
      }
      this.#checkRunning();
      const cause = type === 'DELETE' && { expired: this.#shared.expiries.has(revision) };
      // A compaction at this very revision keeps the change, but not the value before it.
      const lacksPrevious = !before && (type === 'DELETE' || Number(kv.version) > 1);
      if (lacksPrevious && this.cursor.gapAt !== revision) await this.#deliverGap();
      this.#key = kv.key.length <= KEY_CHARACTERS ? kv.key : undefined;
      const now = type === 'DELETE' ? undefined : kv;
      await this.#deliver(changeOf(kv.key, now, before, { ...cause, revision }));
      const following = events[index + 1]?.kv.mod_revision;
      const isLast = following ? following !== kv.mod_revision : !isFragment;
      const within = { next: revision, done: this.#delivered, gapAt: this.cursor.gapAt };
      this.#move(isLast ? { next: revision + 1 } : within);
      if (isLast) this.#delivered = 0;
    }
  }

  /**
   * Reports missed changes to the function. The gap has its own count of attempts, apart from that
   * of any change.
   */
  async #deliverGap() {
    const { next, done, hasGap } = this.cursor;
    if (!hasGap) this.#move({ next, done, hasGap: true });
    this.#key = undefined;
    await this.#deliver({ type: 'gap', key: this.prefix, revision: next });
    this.#move({ next, done, gapAt: next });
  }

  /** @param {any} change */
  async #deliver(change) {
    // Yield regularly, so that a write is answered before its reaction runs, and a function that
    // writes under its own prefix cannot starve other requests.
    if (this.#calls % CALLS_IN_A_ROW === 0) await this.#running.loop.nextStep();
    this.#checkRunning();
    if (this.#calls === 0) {
      // Save a failure in advance. A call that kills the object cannot record one afterwards, and
      // must still be retried with a back-off.
      this.#save({ ...this.cursor, failure: this.#nextFailure(KILLED) });
    }
    // Make the cursor durable first. A kill would roll it back, and then be blamed on an earlier
    // change.
    if (this.#calls === 0 || this.#wasSuspect) await this.#running.ctx.storage.sync();
    this.#wasSuspect = this.#calls === 0 || Boolean(this.cursor.failure);
    const { count = 0, message } = this.cursor.failure ?? {};
    if (wasKilled(message) && (await this.#isSkipped(change, killed(), count))) return;
    try {
      await this.#run(change, (signal) => (0, this.#handler)(change, { signal }));
    } catch (error) {
      if (!(await this.#isSkipped(change, error, count + 1))) throw error;
    }
  }

  /**
   * Reports a failure to `onFailure`. Returns whether the application wants to skip the change.
   *
   * @param {any} change
   * @param {unknown} error
   * @param {number} attempt
   */
  async #isSkipped(change, error, attempt) {
    const { onFailure, ending } = this.#shared;
    // During a restore or a deletion the call's writes are refused. The change is not at fault, so
    // it must not be skipped.
    if (!onFailure || ending.pending || this.#isStopped) return false;
    const failure = { prefix: this.prefix, change, error, attempt };
    const verdict = await this.#run(change, () => onFailure(failure)).catch((thrown) =>
      this.#log('has an onFailure that has failed:', thrown),
    );
    if (verdict === 'skip') this.#log(`skips a change at revision ${change.revision}:`, error);
    return verdict === 'skip';
  }

  /**
   * Calls the application's code.
   *
   * @param {{ key: string, revision: number }} change
   * @param {(signal: AbortSignal) => unknown} call
   */
  async #run(change, call) {
    const { calls, chains, ending } = this.#shared;
    while (ending.pending) await ending.pending;
    this.#checkRunning();
    this.#calls += 1;
    const controller = new AbortController();
    const { signal } = controller;
    const deadline = Date.now() + TIMEOUT_MS;
    this.#call = { controller, deadline };
    const { within, end } = chains.begin(this.prefix, change);
    return new Promise((resolve, reject) => {
      signal.addEventListener('abort', () => reject(signal.reason));
      const result = within(() => Promise.resolve(signal).then(call));
      calls.add(result, deadline);
      result.then(resolve, reject);
    }).finally(() => {
      this.#call = undefined;
      end();
    });
  }

  #checkRunning() {
    if (this.#isStopped) throw new Error('kvorum: the store has stopped');
  }

  /** @param {Cursor} cursor */
  #move(cursor) {
    // A stopped reaction must not save its cursor: after a restore, the record belongs to another
    // history.
    this.#checkRunning();
    this.cursor = cursor;
    this.#save(cursor);
  }

  /** @param {string} message */
  #nextFailure(message) {
    const count = (this.cursor.failure?.count ?? 0) + 1;
    const retryAt = Date.now() + Math.min(PAUSE_MS * 2 ** (count - 1), PAUSE_MAX_MS);
    return {
      count,
      retryAt,
      message: message.slice(0, MESSAGE_CHARACTERS),
      isolate: isolateId(),
      key: this.#key,
    };
  }

  /** @param {string} what @param {unknown} detail */
  #log(what, detail) {
    const [prefix, store] = [this.prefix, this.#running.fields.name].map((it) =>
      JSON.stringify(it),
    );
    console.error(`kvorum: the reaction to ${prefix} in store ${store} ${what}`, detail);
  }

  /** @param {Brake} brake */
  #slowDown(brake) {
    this.#move({ ...this.cursor, brake });
    this.#endWatch();
    if (this.problem) this.#log('is slowed down:', 'it keeps causing itself');
    this.#running.setAlarm();
  }

  /** @param {any} error */
  #pause(error) {
    this.#log('has failed:', error);
    const message = [error?.message, error].find((text) => typeof text === 'string');
    this.#endWatch();
    this.#move({ ...this.cursor, failure: this.#nextFailure(message || 'see the log') });
    this.#watchFailedKey();
    this.#running.setAlarm();
  }
}

const killed = () => Object.assign(new Error(KILLED), { kind: 'ReactionInterrupted' });

/** @param {string | undefined} message the message of a stored failure */
const wasKilled = (message) => kindOfText(message) === 'ReactionInterrupted';
