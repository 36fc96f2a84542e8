// Throttles reactions that keep triggering themselves or each other.
//
//   a change ──► call ──► write ──► call ──► write ──► …       a *chain*
//   depth 0               depth 1            depth 2
//
// Ordinary work is not throttled: a long queue of jobs is many short chains, and each expiry begins
// a new one. A put counts only if it comes from a deep call, and falls under a reaction's prefix.
// After `FREE_PUTS` of them, the reaction pauses after each, and the pause doubles with each
// further level. A cycle with several puts per call grows wide instead of deep. It is recognized by
// a key that triggers its own put more often than the chain is deep, and then each call doubles the
// pause.
//
// With `nodejs_compat`, `AsyncLocalStorage` identifies the call that made a write through
// `ownStore()`. Any other write by the application is attributed to the deepest running call. If
// such puts continue while the reaction is paused, they must have another source, so the chain is
// dissolved.

import { toText } from '../../client/bytes.js';
import { putsOf } from '../../client/ttl.js';
import { PUT, TXN, bytesOf, parseRequest } from './calls.js';

/** @import { Answer } from './calls.js' */
/** @import { Writer } from './writes.js' */

/**
 * @typedef {object} Chain
 * @property {boolean} isOwn whether its writes come through `ownStore()`, or else through `store()`
 * @property {number} puts
 * @property {number} depth the depth of its deepest call with a counted put
 * @property {number} pauseMs
 * @property {number} last its newest revision
 * @property {{ key: string, count: number }} [cycle] the first key that has caused its own put
 * @property {boolean} [isWide]
 * @property {boolean} [isDissolved]
 * @typedef {{ chain: Chain, depth: number }} Link the position of a revision in a chain
 * @typedef {{ prefix: string, key: string, link?: Link, next?: Link, endedAt?: number, usesOwn?: boolean }} Call
 *   `link` is the position of its change, and `next` that of its writes
 * @typedef {{ chain: Chain, retryAt: number }} Brake
 */

const [FREE_DEPTH, FREE_PUTS] = [5, 500];
/** The depth from which cycles are counted, and the longest key that is saved for that. */
const [CYCLE_DEPTH, KEY_CHARACTERS] = [3, 1024];
const [PAUSE_MS, PAUSE_MAX_MS] = [50, 60_000];
/**
 * How long after the end of a call a put of its key is still attributed to it. The call may have
 * made that put without awaiting it.
 */
const UNAWAITED_MS = 20;
/**
 * Writes that a call causes this long after its end are taken to come from a timer, and begin a new
 * chain.
 */
const TIMER_MS = 500;
/** The most links that are kept for a reaction that lags behind. */
const LINKS_MAX = 50_000;

/** @param {Call | undefined} call */
const depthOf = (call) => (call?.link && !call.link.chain.isDissolved ? call.link.depth : 0);

/** @param {Call} call */
const msSinceEnd = ({ endedAt = Date.now() }) => Date.now() - endedAt;

/**
 * Records that a call has put the same key that triggered it. Marks the chain as wide if that
 * happens more often than the chain is deep.
 *
 * @param {Call} call
 * @param {boolean} isOwn
 */
function countCycle({ key, link }, isOwn) {
  if (link?.chain.isOwn !== isOwn || link.depth < CYCLE_DEPTH || key.length > KEY_CHARACTERS)
    return;
  const cycle = (link.chain.cycle ??= { key, count: 0 });
  if (cycle.key === key && (cycle.count += 1) > link.depth) link.chain.isWide = true;
}

/** @returns {{ run<T>(call: Call, work: () => T): T, getStore(): Call | undefined } | undefined} */
function newAsyncContext() {
  try {
    const { process } = /** @type {any} */ (globalThis);
    return new (process.getBuiltinModule('node:async_hooks').AsyncLocalStorage)();
  } catch {
    return undefined;
  }
}

export class Chains {
  #context = newAsyncContext();
  #prefixes;
  /**
   * The link of each revision, the oldest first.
   *
   * @type {Map<number, Link>}
   */
  #links = new Map();
  /**
   * Substitutes for the links that were lost when the store hibernated. Each covers the revisions
   * up to `until`.
   *
   * @type {Array<Link & { until: number }>}
   */
  #saved = [];
  /**
   * The pause of each throttled reaction, by its prefix.
   *
   * @type {Map<string, Brake>}
   */
  #brakes = new Map();
  /** @type {Set<Call>} */
  #calls = new Set();
  /**
   * The last call of each reaction, by its prefix.
   *
   * @type {Map<string, Call>}
   */
  #ended = new Map();
  /**
   * Settles when the last traced write has been linked to its chain.
   *
   * @type {Promise<unknown> | undefined}
   */
  #linking;

  /** @param {Array<[string, Brake | undefined]>} reactions their prefixes and saved brakes */
  constructor(reactions) {
    this.#prefixes = reactions.map(([prefix]) => prefix);
    for (const [prefix, brake] of reactions) {
      if (!brake) continue;
      const { chain } = brake;
      this.#brakes.set(prefix, brake);
      this.#saved.push({ chain, depth: chain.depth + 1, until: chain.last });
    }
  }

  /**
   * The pause that a reaction has to make before its next call.
   *
   * @param {string} prefix
   */
  async brakeOf(prefix) {
    // Wait for the last write to be linked, because its event can arrive before its answer.
    await this.#linking;
    const brake = this.#brakes.get(prefix);
    if (!brake || brake.retryAt <= Date.now()) return undefined;
    this.#ended.clear();
    return brake;
  }

  /**
   * Records the start of a reaction's call. The caller must run the reaction inside `within`, and
   * call `end` afterwards.
   *
   * @param {string} prefix
   * @param {{ key: string, revision: number }} change
   */
  begin(prefix, { key, revision }) {
    const link = this.#links.get(revision) ?? this.#saved.find(({ until }) => revision <= until);
    /** @type {Call} */
    const call = { prefix, key, link };
    this.#calls.add(call);
    return {
      /** @param {() => Promise<unknown>} work */
      within: (work) => (this.#context ? this.#context.run(call, work) : work()),
      end: () => {
        this.#calls.delete(call);
        call.endedAt = Date.now();
        this.#ended.set(prefix, call);
      },
    };
  }

  /**
   * Finds the calls that may have made a write which has just arrived. Returns a function that
   * links the write to a chain once it is answered, or undefined if it cannot affect any chain.
   *
   * @param {Writer} writer
   * @param {string} path
   * @returns {((body: string, answer: Promise<Answer>) => void) | undefined}
   */
  trace({ store, prefix, isOwn = false }, path) {
    if (store === undefined || prefix !== undefined) return undefined;
    const calls = this.#sources(isOwn);
    for (const call of calls) call.usesOwn ||= isOwn;
    const ended = isOwn && !this.#context ? [...this.#ended.values()] : [];
    const recent = ended.filter((call) => msSinceEnd(call) <= UNAWAITED_MS);
    if (calls.length + recent.length === 0 && this.#brakes.size === 0) return undefined;
    return (body, answer) => {
      const linked = answer.then(({ code, text }) => {
        if (code !== 0) return;
        const response = JSON.parse(text);
        const puts = path === PUT || path === TXN ? putsOf(parseRequest(body), response) : [];
        const keys = puts.map(({ key }) => toText(bytesOf(key)));
        const causes = [...calls, ...recent.filter(({ key }) => keys.includes(key))];
        const [call] = causes.sort((a, b) => depthOf(b) - depthOf(a));
        const fed = this.#prefixes.filter((one) => keys.some((key) => key.startsWith(one)));
        if (call && keys.includes(call.key)) countCycle(call, isOwn);
        if (depthOf(call) < (call?.link?.chain.isWide ? 1 : FREE_DEPTH))
          for (const other of fed) if (other !== call?.prefix) this.#dissolve(other, isOwn);
        if (call && (fed.length > 0 || hasDeleted(response)))
          this.#extend(call, isOwn, Number(response.header.revision), fed.length > 0);
      });
      // Ignore errors here, because the writer receives them.
      this.#linking = linked.catch(() => {});
    };
  }

  /** @param {number} oldest the first revision that a reaction still needs */
  forgetBefore(oldest) {
    for (const revision of this.#links.keys()) {
      if (revision >= oldest && this.#links.size <= LINKS_MAX) break;
      this.#links.delete(revision);
    }
  }

  /**
   * The calls that may have made a write which arrives now.
   *
   * @param {boolean} isOwn
   */
  #sources(isOwn) {
    // A call that uses `ownStore()` is assumed not to use `store()` as well. Such a write then
    // comes from a Worker that is responding to the change.
    if (!isOwn) return [...this.#calls].filter(({ usesOwn }) => !usesOwn);
    if (!this.#context) return [...this.#calls];
    const call = this.#context.getStore();
    return call && msSinceEnd(call) < TIMER_MS ? [call] : [];
  }

  /** @param {Call} call @param {boolean} isOwn @param {number} revision @param {boolean} isPut */
  #extend(call, isOwn, revision, isPut) {
    const { link, next } = call;
    const continues = link?.chain.isOwn === isOwn && !link.chain.isDissolved;
    const begun = next?.depth === 1 && next.chain.isOwn === isOwn ? next.chain : undefined;
    const { chain, depth } = continues
      ? link
      : { chain: begun ?? { isOwn, puts: 0, depth: 0, pauseMs: 0, last: 0 }, depth: 0 };
    call.next = { chain, depth: depth + 1 };
    this.#links.set(revision, call.next);
    chain.last = revision;
    const isWide = continues && link.chain.isWide;
    if (!isPut || (depth < FREE_DEPTH && !isWide) || (chain.puts += 1) <= FREE_PUTS) return;
    if (depth > chain.depth || (isWide && !next))
      chain.pauseMs = Math.min(2 * chain.pauseMs || PAUSE_MS, PAUSE_MAX_MS);
    chain.depth = Math.max(chain.depth, depth);
    this.#brakes.set(call.prefix, { chain, retryAt: Date.now() + chain.pauseMs });
  }

  /** @param {string} prefix @param {boolean} isOwn */
  #dissolve(prefix, isOwn) {
    const chain = this.#brakes.get(prefix)?.chain;
    if (chain?.isOwn !== isOwn) return;
    chain.isDissolved = true;
    this.#brakes.delete(prefix);
  }
}

/** @param {{ deleted?: string, responses?: any[] }} response @returns {boolean} */
const hasDeleted = ({ deleted, responses = [] }) =>
  Boolean(deleted) ||
  responses.some((one) => hasDeleted(one.response_delete_range ?? one.response_txn ?? {}));
