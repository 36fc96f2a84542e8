// Sends a *swap* by HTTP: a write whose answer says if it has had an effect, such as those of
// `increment`, `stm` and `take`. If a browser repeats it at another process, which does not know the
// original, the copy has none. Its caller would count again, or take the value for missing.
//
// So a swap is bound to one process, and all others answer with their own number instead of running
// it (crates/etcd/callers/src/repeats.rs).
//
//   bound to nobody ── refused by P ──► bound to P ── refused by others ──► unknown outcome,
//         │ run by a store, or etcd          │ run by P                     or unbound where
//         ▼                                  ▼                              nothing is repeated
//       answer                             answer

import { hadNoEffect, unknownOutcome } from './outcome.js';
import { newId } from './request-id.js';

/**
 * @typedef {{ kvorum_process: number, member?: string }} Process `member` is its name on Cloudflare
 * @typedef {{ member?: string, closes: boolean }} Route `closes` ends the connection afterwards
 * @typedef {(request: object, route?: Route) => Promise<any>} Post
 */

/** For this long, further swaps are bound to a process without asking for it again. */
const KNOWN_MS = 1000;
/**
 * A load balancer with several clients picks members as if by chance. One of three is missed this
 * many times in a row by one swap in 17,000.
 */
const BOUND_ATTEMPTS = 24;
/**
 * A balancer of TCP keeps each connection with one member, and a runtime would use the same one for
 * all attempts. So those after this many close it. Browsers drop the header that asks for that:
 * https://fetch.spec.whatwg.org/#forbidden-request-header
 */
const KEEP_ALIVE_ATTEMPTS = 3;
const ELSEWHERE = 'kvorum: this request has reached another member or process than the one before';

/**
 * Whether this runtime's `fetch` may send a POST twice. Browsers do, and so do Deno
 * (https://github.com/denoland/deno/pull/32566) and Bun (https://github.com/oven-sh/bun/issues/28706).
 * Node and workerd (https://github.com/capnproto/capnproto/pull/2785) fail instead. Node 20 has no
 * `navigator`.
 */
const runtimeRepeats = () =>
  globalThis.navigator && !/^(Node|Cloudflare)/.test(navigator.userAgent);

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
   * The header of the last answer.
   *
   * @type {{ member_id?: string, revision?: string } | undefined}
   */
  #header;

  /** @param {any} answer that of any call */
  hear(answer) {
    this.#header = answer.header ?? this.#header;
  }

  /** @param {any} request @param {Post} post @param {unknown} ownFetch the caller's, if any */
  async send(request, post, ownFetch) {
    let process = Math.abs(Date.now() - this.#knownAt) < KNOWN_MS ? this.#process : undefined;
    if (!process) {
      const before = this.#header;
      const answer = await post({ ...request, kvorum_request: `${newId()},0` });
      if (!answer.kvorum_process) {
        if (runtimeRepeats() && mayBeCopy(request, answer, before)) throw unknownOutcome(ELSEWHERE);
        return answer;
      }
      [process, this.#process, this.#knownAt] = [answer, answer, Date.now()];
    }
    return this.#sendBound(request, post, /** @type {Process} */ (process), ownFetch);
  }

  /** @param {object} request @param {Post} post @param {Process} process @param {unknown} ownFetch */
  async #sendBound(request, post, { kvorum_process: number, member }, ownFetch) {
    const bound = { ...request, kvorum_request: `${newId()},${number}` };
    let refusals = 0;
    try {
      for (; refusals < BOUND_ATTEMPTS; refusals += 1) {
        const answer = await post(bound, { member, closes: refusals >= KEEP_ALIVE_ATTEMPTS });
        if (!answer.kvorum_process) return answer;
        this.#process = undefined;
      }
      // What was refused may have been the copy of a swap that was applied.
      if (ownFetch || runtimeRepeats()) throw unknownOutcome(ELSEWHERE);
      return await post(request);
    } catch (error) {
      this.#process = undefined;
      throw refusals > 0 && hadNoEffect(error)
        ? unknownOutcome(`${ELSEWHERE} (${Object(error).message})`)
        : error;
    }
  }
}

/**
 * Whether etcd, which runs every swap, may have given this answer to the copy of one that took the
 * other branch: another member has answered than before, something was written meanwhile, and that
 * branch may write a key of the condition.
 *
 * @param {{ compare?: any[], success?: any[], failure?: any[] }} request
 * @param {any} answer
 * @param {any} before the header of the answer before the swap
 */
function mayBeCopy({ compare, success, failure }, { header, succeeded }, before) {
  if (!before || before.member_id === header?.member_id || before.revision === header?.revision)
    return false;
  return (succeeded ? failure : success)?.some((operation) => {
    const write = operation.request_put ?? operation.request_delete_range;
    const isCompared = (/** @type {any} */ { key, range_end: end }) => end || key === write.key;
    return !operation.request_range && (!write || write.range_end || compare?.some(isCompared));
  });
}
