import type { Timers } from './time.js';

export { Clock } from './index.js';

/** A clock as members use it. clock.js describes its methods. */
export interface MemberClock extends Timers {
  soon(then: () => void): void;
  settled(): Promise<void>;
  advanceUntil?<T>(promise: Promise<T>, ms: number): Promise<T>;
}

export const SteadyClock: new () => MemberClock;
