// The back-off of watches, `live()` and presence, and the reports of their errors to the
// application.
//
//   after a failure   20 ms, doubling up to 1 s; in a long outage a tenth of its duration, up to 15 s
//   after a refusal   20 ms, doubling up to 30 s
//   Retry-After       at least that time
//   a routine error   20 ms, every other time: a new token or socket could expire during a long pause

import { Code } from './error.js';
import { linkSignals } from './signals.js';

/** @import { RetryOptions } from '../index.js' */
/** @import { Time } from './time.js' */

const FIRST_MS = 20;
const SHORT_OUTAGE_MS = 1000;
const LONG_OUTAGE_MS = 15_000;
/** In a long outage, the pause grows to this fraction of the outage so far. */
const OUTAGE_SHARE = 0.1;
const REFUSAL_MS = 30_000;
/** A connection must last this long to reset the back-off. */
const STEADY_MS = 1000;
/**
 * The jitter added to `Retry-After`, as a fraction of it, so that clients do not all return at
 * once.
 */
const SPREAD = 0.1;
/** The cap on `Retry-After`, so that a wrong header cannot stop a client for days. */
const RETRY_AFTER_MAX_SECONDS = 3600;

/** @type {WeakSet<object>} */
const refusals = new WeakSet();
/** @type {WeakSet<object>} */
const routines = new WeakSet();

/**
 * Marks an error as a refusal: the server is running, but rejects the client. Refusals get a longer
 * back-off.
 *
 * @template {object} E
 * @param {E} error
 */
export function refusal(error) {
  refusals.add(error);
  return error;
}

/**
 * Marks an error as routine: the client itself wants a new connection. Such an error is not
 * reported to the application.
 *
 * @template {object} E
 * @param {E} error
 */
export function routine(error) {
  routines.add(error);
  return error;
}

/** @param {object} error */
export const isRoutine = (error) => routines.has(error);

/**
 * Sets `retryAfter` on an error, in seconds, from the header `Retry-After`, which is a number or a
 * date.
 *
 * @template {object} E
 * @param {E} error
 * @param {Headers | undefined} headers
 */
export function withRetryAfter(error, headers) {
  const text = headers?.get('Retry-After')?.trim() ?? '';
  // Prefer the server's date, because the client's clock may be wrong.
  const now = Date.parse(headers?.get('Date') ?? '') || Date.now();
  const date = /^[A-Z]/.test(text) ? Date.parse(text) : NaN;
  const seconds = /^\d+(\.\d+)?$/.test(text) ? Number(text) : Math.ceil((date - now) / 1000);
  return seconds > 0 ? Object.assign(error, { retryAfter: seconds }) : error;
}

/**
 * The wait in milliseconds that `Retry-After` demands, in an error or in the failed login that
 * caused it. It is 0 if there is none.
 *
 * @param {any} error
 */
export function demandedMs(error) {
  const seconds = error?.retryAfter ?? error?.cause?.retryAfter;
  return seconds > 0 ? 1000 * Math.min(seconds, RETRY_AFTER_MAX_SECONDS) : 0;
}

/** @param {any} error */
const isRefusal = (error) => error?.code === Code.ResourceExhausted || refusals.has(error);

export class Retries {
  #time;
  #handlers;
  #onConnection;
  #pause = 0;
  /** Whether the last pause was cut short for a routine error. */
  #wasPrompt = false;
  /**
   * The time of the first failure since the last success.
   *
   * @type {number | undefined}
   */
  #failingSince;
  /**
   * The time of the first success since the last failure.
   *
   * @type {number | undefined}
   */
  #workingSince = -Infinity;
  #hasReported = false;
  #hasWarned = false;

  /**
   * @param {Time} time
   * @param {RetryOptions} options
   * @param {(isUp: boolean) => void} [onConnection]
   */
  constructor(time, { onError, onRecover }, onConnection) {
    this.#onConnection = onConnection;
    this.#time = time;
    this.#handlers = { onError, onRecover };
  }

  /** Records that the server has answered, and reports the recovery. */
  succeeded() {
    this.#onConnection?.(true);
    this.#workingSince ??= this.#time.now();
    this.#failingSince = undefined;
    const { onRecover } = this.#handlers;
    if (this.#hasReported && onRecover) queueMicrotask(onRecover);
    this.#hasReported = this.#hasWarned = false;
  }

  /**
   * Reports the error, if there is one, and calls `then` after a pause. A long pause ends early when
   * `signal` is aborted, or a page is online again.
   *
   * @param {any} error
   * @param {AbortSignal | undefined} signal
   * @param {() => void} then
   * @returns {{ cancel(): void, unref(): void }}
   */
  after(error, signal, then) {
    const time = this.#time;
    if (!signal?.aborted) this.report(error);
    const demanded = demandedMs(error);
    this.#wasPrompt = isRoutine(error) && !this.#wasPrompt;
    const ms = Math.max(
      Math.min(this.#next(isRefusal(error)), this.#wasPrompt ? FIRST_MS : Infinity),
      demanded && demanded * (1 + SPREAD * time.random()),
    );
    const link = ms > SHORT_OUTAGE_MS ? linkSignals([signal]) : undefined;
    const page = demanded ? undefined : globalThis.document?.defaultView;
    const cancel = () => {
      time.clearTimeout(timer);
      link?.unlink();
      page?.removeEventListener('online', wake);
    };
    const wake = () => {
      cancel();
      then();
    };
    const timer = time.setPause(wake, ms);
    link?.signal.addEventListener('abort', wake);
    page?.addEventListener('online', wake);
    return { cancel, unref: () => timer.unref?.() };
  }

  /**
   * Like `after`, but resolves at once when the signal is aborted.
   *
   * @param {unknown} error
   * @param {AbortSignal} signal
   */
  wait(error, signal) {
    if (signal.aborted) return Promise.resolve();
    return new Promise((resume) => {
      const wake = () => {
        pause.cancel();
        signal.removeEventListener('abort', wake);
        resume(undefined);
      };
      const pause = this.after(error, undefined, wake);
      signal.addEventListener('abort', wake);
    });
  }

  /** @param {boolean} wasRefused */
  #next(wasRefused) {
    const time = this.#time;
    const now = time.now();
    const worked = this.#workingSince === undefined ? -1 : now - this.#workingSince;
    this.#workingSince = undefined;
    this.#failingSince ??= now;
    // With a test's clock, the first retry is immediate, and later ones need an `advance` of at
    // most a second.
    if (worked >= (time.isManual ? 0 : STEADY_MS)) {
      this.#pause = time.isManual ? 0 : FIRST_MS;
    } else {
      const share = Math.max(OUTAGE_SHARE * (now - this.#failingSince), SHORT_OUTAGE_MS);
      const longest = wasRefused ? REFUSAL_MS : Math.min(share, LONG_OUTAGE_MS);
      const doubled = 2 * this.#pause || FIRST_MS;
      this.#pause = Math.min(doubled, time.isManual ? SHORT_OUTAGE_MS : longest);
    }
    return this.#pause * (0.5 + time.random() / 2);
  }

  /**
   * Reports an error to the application, unless it is missing or routine.
   *
   * @param {any} error
   */
  report(error) {
    if (!error || isRoutine(error)) return;
    this.#onConnection?.(false);
    const { onError } = this.#handlers;
    if (onError) {
      queueMicrotask(() => onError(error));
    } else if (isRefusal(error) && !this.#hasWarned) {
      this.#hasWarned = true;
      console.warn(`kvorum: refused, and trying again after a pause: ${error.message}`);
    }
    this.#hasReported = true;
  }
}
