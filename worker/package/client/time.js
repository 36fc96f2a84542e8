// Clocks and timers for clients, and for the members on their thread. A test's fake timers do not
// affect them, because the platform's functions are captured when this module is loaded.

/**
 * @typedef {object} Timers
 * @property {() => number} now in milliseconds
 * @property {(then: () => void, ms: number) => any} setTimeout
 * @property {(timer: any) => void} clearTimeout
 */

/**
 * The clock and the randomness of a client. If `isManual` is set, time passes only when a test
 * advances it. `setPause` starts the timer before a retry. `end` fires all such timers, so that the
 * retries notice at once that the client is closed.
 *
 * @typedef {Timers & { setPause: Timers['setTimeout'], random(): number, isManual: boolean, end(): void }} Time
 */

/**
 * A clock as members use it. host/clock.js describes its methods.
 *
 * @typedef {Timers & {
 *   soon(then: () => void): void,
 *   microtask?: (then: () => void) => void,
 *   settled(): Promise<void>,
 *   advanceUntil?<T>(promise: Promise<T>, ms: number): Promise<T>,
 * }} MemberClock
 */

/** @type {Timers & { setImmediate?: (then: () => void) => unknown }} */
let platform = {
  now: performance.now.bind(performance),
  setTimeout: setTimeout.bind(globalThis),
  clearTimeout: clearTimeout.bind(globalThis),
  setImmediate: globalThis.setImmediate && setImmediate.bind(globalThis),
};

/**
 * Replaces the global timers, which may have been fake when this module was loaded.
 *
 * @param {typeof platform} timers
 */
export function useTimers(timers) {
  platform = timers;
}

/**
 * The real clock. It rounds delays up, because platforms drop the fraction, and Cloudflare's clock
 * advances only to the timer's time. A timer that is set again for the remaining fraction would
 * then repeat at 0 ms, and stop the clock for good.
 *
 * @type {Time}
 */
export const REAL_TIME = {
  now: () => platform.now(),
  setTimeout: (then, ms) => platform.setTimeout(then, Math.ceil(ms)),
  setPause: (then, ms) => platform.setTimeout(then, Math.ceil(ms)),
  clearTimeout: (timer) => platform.clearTimeout(timer),
  random: () => Math.random(),
  isManual: false,
  end() {},
};

/**
 * Returns the time for one client.
 *
 * @param {Timers | undefined} clock a `Clock`, if the test has one
 * @param {number | string | undefined} seed
 * @returns {Time}
 */
export function clientTime(clock, seed) {
  const random = seed === undefined ? REAL_TIME.random : seededRandom(`client ${seed}`);
  const timers = clock || REAL_TIME;
  /** @type {Map<unknown, () => void>} */
  const pending = new Map();
  return {
    now: () => timers.now(),
    setTimeout: (then, ms) => timers.setTimeout(then, ms),
    setPause(then, ms) {
      const run = () => pending.delete(timer) && then();
      const timer = timers.setTimeout(run, ms);
      pending.set(timer, run);
      return timer;
    },
    clearTimeout(timer) {
      pending.delete(timer);
      timers.clearTimeout(timer);
    },
    random,
    isManual: Boolean(clock),
    end() {
      for (const [timer, run] of pending) {
        timers.clearTimeout(timer);
        timers.setTimeout(run, 0);
      }
    },
  };
}

/**
 * Returns a function like `Math.random` whose numbers depend only on the seed: FNV-1a of the text
 * starts a SplitMix32.
 *
 * @param {string} seed
 */
export function seededRandom(seed) {
  let state = 0x811c9dc5;
  for (const char of seed) state = Math.imul(state ^ char.charCodeAt(0), 0x01000193);
  return () => {
    state = (state + 0x9e3779b9) | 0;
    let mixed = Math.imul(state ^ (state >>> 16), 0x21f0aaad);
    mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97);
    return ((mixed ^ (mixed >>> 15)) >>> 0) / 2 ** 32;
  };
}

/** Keeps the process alive until the function that this returns is called. */
export function holdProcess() {
  /** @type {unknown} */
  let timer;
  const renew = () => {
    timer = platform.setTimeout(renew, 2 ** 30);
  };
  renew();
  return () => platform.clearTimeout(timer);
}

/** @type {Array<() => void>} */
const waiting = [];
/** @type {MessageChannel | undefined} */
let channel;

/**
 * Calls `then` as an event of its own, in the order of these calls. Browsers need a message for
 * this, because they delay nested timers by 4 ms.
 *
 * @param {() => void} then
 */
export function nextTurn(then) {
  if (platform.setImmediate) {
    platform.setImmediate(then);
    return;
  }
  if (!channel) {
    channel = new MessageChannel();
    channel.port1.onmessage = () => waiting.shift()?.();
  }
  waiting.push(then);
  channel.port2.postMessage(null);
}
