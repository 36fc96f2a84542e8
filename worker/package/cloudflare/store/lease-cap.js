// Limits the number of keys with a `ttl`. Overwriting such a key needs a second lease until the put
// has ended the first. So new keys are refused below the member's own limit, and the remaining
// leases are reserved for overwrites.

import { Code } from '../../client/error.js';
import { ENDS_WITH_KEYS, REPLACES } from '../../client/ttl.js';
import { parseRequest } from './calls.js';

/** @import { Answer } from './calls.js' */
/** @import { Running } from './running.js' */

/**
 * The number of leases at which new keys are refused. It must be below `SLEEPING_TTL_LEASES` in
 * crates/member/node/src/writes/writer.rs, which bounds the memory.
 */
const NEW_KEY_LEASES = 100_000;

const REFUSAL = {
  code: Code.InvalidArgument,
  text:
    `kvorum: this store has ${NEW_KEY_LEASES} leases, and takes no more keys with a ttl; use a shorter ttl, ` +
    'put several keys in one transaction, or use more stores',
};

export class LeaseCap {
  #running;
  /** The number of grants in flight, which the member's count may not include yet. */
  #pending = 0;
  #hasAppliedLog = false;

  /** @param {Running} running */
  constructor(running) {
    this.#running = running;
  }

  /**
   * Sends a grant, unless it is for a new key and the store is at the cap.
   *
   * @param {string} body
   * @param {() => Promise<Answer>} send
   */
  async grant(body, send) {
    const request = body.includes(ENDS_WITH_KEYS) ? parseRequest(body) : {};
    if (request[ENDS_WITH_KEYS] !== true || request[REPLACES] === true) return send();
    if (!this.#hasAppliedLog) {
      // Wait until the member has applied its log, so that its count is right. Unlike a request for
      // the revision, this call does not also wait for overdue leases to expire.
      const answer = await this.#running.ask('/v3/lease/timetolive', '{}');
      if (answer.code === Code.Unavailable) return answer;
      this.#hasAppliedLog = true;
    }
    if (this.#running.host.leaseCount + this.#pending >= NEW_KEY_LEASES) return REFUSAL;
    this.#pending += 1;
    return send().finally(() => (this.#pending -= 1));
  }
}
