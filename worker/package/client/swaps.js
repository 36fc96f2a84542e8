// Sends a *swap* by HTTP: a write whose answer says if it has had an effect, such as those of
// `increment`, `stm` and `take`. If a browser repeats it at another process, which does not know the
// original, the copy has none. Its caller would count again, or take the value for missing.
//
// So a swap is bound to one process, and all others answer with their own number instead of running
// it (crates/etcd/callers/src/repeats.rs).
//
//   bound to nobody ── refused by P ──► bound to P ── refused by others ──► unbound
//         │ run by a store, or etcd          │ run by P                        │ no effect
//         ▼                                  ▼                                 ▼
//       answer                             answer                        unknown outcome

import { hadNoEffect, unknownOutcome } from './outcome.js';
import { newId } from './request-id.js';

/**
 * @typedef {{ kvorum_process: number, member?: string }} Process `member` is its name on Cloudflare
 * @typedef {(request: object, member?: string) => Promise<any>} Post
 */

/** For this long, further swaps are bound to a process without asking for it again. */
const KNOWN_MS = 1000;
/**
 * A load balancer with several clients picks members as if by chance. One of three is missed this
 * many times in a row by one swap in 17,000.
 */
const BOUND_ATTEMPTS = 24;
const ELSEWHERE = 'kvorum: this request has reached another member or process than the one before';

/** Node's `fetch` repeats no request, and alternates between connections, and so between members. */
const isNode = () => Object(globalThis).process?.versions?.undici && !globalThis.document;

/** @param {any} branch */
const writes = (branch) =>
  Array.isArray(branch) && branch.some((operation) => !operation?.request_range);

/** @param {string} path @param {any} request */
export const isSwap = (path, { prev_kv: returnsValue, compare, success, failure }) =>
  path === '/v3/kv/deleterange'
    ? returnsValue === true
    : path === '/v3/kv/txn' && compare?.length > 0 && (writes(success) || writes(failure));

/** The swaps of a client at one address. */
export class Swaps {
  /** @type {Process | undefined} */
  #process;
  #knownAt = 0;
  /**
   * The ID of the member that has answered last.
   *
   * @type {string | undefined}
   */
  #memberId;

  /** @param {any} answer that of any call */
  hear(answer) {
    this.#memberId = answer.header?.member_id ?? this.#memberId;
  }

  /** @param {any} request @param {Post} post @param {unknown} ownFetch the caller's, if any */
  async send(request, post, ownFetch) {
    let process = Math.abs(Date.now() - this.#knownAt) < KNOWN_MS ? this.#process : undefined;
    if (!process) {
      const before = this.#memberId;
      const answer = await post({ ...request, kvorum_request: `${newId()},0` });
      if (!answer.kvorum_process) {
        // etcd runs every swap, and only tells which member has.
        const hasMoved = before && request.compare && before !== answer.header?.member_id;
        return hasMoved && (ownFetch || !isNode()) ? withEffect(request, answer) : answer;
      }
      [process, this.#process, this.#knownAt] = [answer, answer, Date.now()];
    }
    return this.#sendBound(request, post, /** @type {Process} */ (process));
  }

  /** @param {object} request @param {Post} post @param {Process} process */
  async #sendBound(request, post, { kvorum_process: number, member }) {
    const bound = { ...request, kvorum_request: `${newId()},${number}` };
    let refusals = 0;
    try {
      for (; refusals < BOUND_ATTEMPTS; refusals += 1) {
        const answer = await post(bound, member);
        if (!answer.kvorum_process) return answer;
        this.#process = undefined;
      }
      return withEffect(request, await post(request));
    } catch (error) {
      this.#process = undefined;
      // What was refused may have been the copy of a swap that was applied.
      throw refusals > 0 && hadNoEffect(error)
        ? unknownOutcome(`${ELSEWHERE} (${Object(error).message})`)
        : error;
    }
  }
}

/** @param {any} request @param {any} answer that of a swap which may be a copy */
function withEffect({ compare, success }, answer) {
  if (compare ? writes(success) === Boolean(answer.succeeded) : answer.deleted) return answer;
  throw unknownOutcome(ELSEWHERE);
}
