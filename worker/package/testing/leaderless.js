// Refuses the clients that require a leader (gRPC's metadata `hasleader`, Go's `WithRequireLeader`)
// while their member has none. The rules are those of crates/kvorum/src/calls/leader.rs: a call fails
// at once, and a stream after three election timeouts.

import { Code, EtcdError } from '../client/error.js';

const STREAMS_END_MS = 3000;

const noLeader = () => new EtcdError(Code.Unavailable, 'etcdserver: no leader');

export class Leaderless {
  #clock;
  /** @type {unknown} Set while there is no leader. */
  #timer;
  #isTooLong = false;
  /** @type {Set<(error: Error) => void>} */
  #streams = new Set();

  /** @param {import('../client/time.js').MemberClock} clock */
  constructor(clock) {
    this.#clock = clock;
  }

  /** @param {boolean} isLeaderless whether the member is awake, and knows no leader */
  note(isLeaderless) {
    if (isLeaderless) {
      this.#timer ??= this.#clock.setTimeout(() => {
        this.#isTooLong = true;
        for (const refuse of this.#streams) refuse(noLeader());
      }, STREAMS_END_MS);
      return;
    }
    this.#clock.clearTimeout(this.#timer);
    this.#timer = undefined;
    this.#isTooLong = false;
  }

  /**
   * Calls `refuse` when a call or a stream has to end. Returns the function that forgets it.
   *
   * @param {boolean} isStream
   * @param {(error: Error) => void} refuse
   */
  require(isStream, refuse) {
    if (isStream ? this.#isTooLong : this.#timer !== undefined) refuse(noLeader());
    else if (isStream) this.#streams.add(refuse);
    return () => {
      this.#streams.delete(refuse);
    };
  }
}
