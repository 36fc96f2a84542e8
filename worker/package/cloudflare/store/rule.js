// The option `allow`: the application's check of each key that a write from outside would change.
//
//   dry run                          rule             write
//   the write, with a read in  ──►   for each   ──►   in a transaction that compares the revisions
//   place of each change             key              of all keys that the dry run has read
//
// Thus the member itself determines which branch of a transaction runs. writes.js blocks other
// writes meanwhile. If a lease expires, or the web UI changes a key, the comparison fails, and the
// check is repeated.

import { toText } from '../../client/bytes.js';
import { withText } from '../../client/text.js';
import { Code, EtcdError } from '../../client/error.js';
import { DELETE, PUT, TXN, bytesOf, resultOf } from './calls.js';
import { shortensLife } from './lease-change.js';
import { RuleReads } from './rule-reads.js';
import { canonical, denied } from './scope.js';

/** @import { StoreOptions } from '../index.js' */
/** @import { Caller } from './calls.js' */
/** @import { Running } from './running.js' */

/**
 * @typedef {Record<string, any>} Message a part of a request or an answer, in etcd's JSON
 *
 * @typedef {object} Step an operation of the dry run: a read, or a transaction
 * @property {Message} [range]
 * @property {Message} [put] what is put on that key
 * @property {boolean} [deletes] whether the range is deleted
 * @property {{ compare: Message[], success: Step[], failure: Step[] }} [txn]
 */

/** The most keys that one deletion or revocation may cover. */
const KEYS_MAX = 1000;
/** The number of a lease's keys that one dry run reads. */
const BATCH = 100;
const ATTEMPTS = 8;
const REASON_CHARACTERS = 500;
const TIME_TO_LIVE = '/v3/lease/timetolive';
/** @type {Record<string, string>} */
const REFUSALS = {
  put: "the store's rule refuses this put",
  delete: "the store's rule refuses this deletion",
  expiry: "the store's rule refuses to delete this key, so a put may not make it expire sooner",
};
/**
 * The operation of a transaction for each call that has one.
 *
 * @type {Record<string, string>}
 */
const OPERATIONS = { [PUT]: 'put', [DELETE]: 'delete_range', [TXN]: 'txn' };

const tooManyKeys = () =>
  new EtcdError(
    Code.InvalidArgument,
    `kvorum: this store has a rule, so a client deletes at most ${KEYS_MAX} keys at once; nothing was deleted`,
  );

/** @param {Message[]} [operations] @returns {Step[]} */
const stepsOf = (operations = []) =>
  operations.flatMap(({ request_put: put, request_delete_range: range, request_txn: txn }) => [
    ...(put ? [{ range: { key: put.key }, put }] : []),
    ...(range ? [{ range: { key: range.key, range_end: range.range_end }, deletes: true }] : []),
    ...(txn ? stepsOfTxn(txn) : []),
  ]);

/** @param {Message} txn @returns {Step[]} */
function stepsOfTxn(txn) {
  /** @type {Message[]} */
  const compare = txn.compare ?? [];
  const [success, failure] = [stepsOf(txn.success), stepsOf(txn.failure)];
  // The guards cannot detect that a key was deleted from a compared range, so the write may take
  // another branch than the dry run. Check both branches.
  if (compare.some((one) => one.range_end)) return [...success, ...failure];
  const keys = [...new Set(compare.map(({ key }) => key))];
  const reads = keys.map((key) => ({ range: { key, keys_only: true } }));
  return [...reads, { txn: { compare, success, failure } }];
}

/** @param {Step[]} steps @returns {Message[]} */
const readsOf = (steps) =>
  steps.map(({ range, txn }) =>
    txn
      ? { request_txn: { ...txn, success: readsOf(txn.success), failure: readsOf(txn.failure) } }
      : { request_range: { ...range, limit: KEYS_MAX } },
  );

/**
 * The reads that the dry run has made, each with its keys.
 *
 * @param {Step[]} steps
 * @param {Message[]} responses
 * @returns {Array<Step & { kvs: Message[] }>}
 */
const resultsOf = (steps, responses) =>
  steps.flatMap((step, index) => {
    const { response_txn: taken, response_range: found } = responses[index];
    if (step.txn)
      return resultsOf(taken.succeeded ? step.txn.success : step.txn.failure, taken.responses);
    if (found.more) throw tooManyKeys();
    return [{ ...step, kvs: found.kvs ?? [] }];
  });

/**
 * Returns a comparison that fails if a key of this read has been put since.
 *
 * @param {Step & { kvs: Message[] }} read
 * @param {string} revision the revision of the read
 */
function guardOf({ range: { key, range_end } = {}, kvs }, revision) {
  return range_end
    ? { key, range_end, target: 'MOD', result: 'LESS', mod_revision: Number(revision) + 1 }
    : { key, target: 'MOD', mod_revision: kvs[0]?.mod_revision ?? '0' };
}

/**
 * A key and its values as a rule or a reaction gets them.
 *
 * @param {string} key in base64
 * @param {Message | undefined} now the put or pair with the new value; undefined for a deletion
 * @param {Message | undefined} before the pair with the previous value, if there was one
 * @param {Fields} fields further ones
 * @template {object} Fields
 */
export function changeOf(key, now, before, fields) {
  const [value, previous] = [now, before].map((pair) => pair && bytesOf(pair.value));
  const bytes = { key: bytesOf(key), value, previous };
  const change = {
    type: now ? 'put' : 'delete',
    key: toText(bytes.key),
    value: /** @type {string | undefined} */ (undefined),
    previous: /** @type {string | undefined} */ (undefined),
    bytes,
    ...fields,
  };
  if (value) withText(change, value);
  if (previous) withText(change, previous, 'previous');
  return change;
}

/** @param {Message} kv */
const deletionChangeOf = (kv) => changeOf(kv.key, undefined, kv, { expires: false });

/**
 * The lease that a key has after a put.
 *
 * @param {Message} put
 * @param {Message} [kv]
 * @returns {string}
 */
const leaseAfter = (put, kv) => (put.ignore_lease ? kv?.lease : put.lease) ?? '0';

/** @param {Step & { kvs: Message[] }} read */
function changesOf({ put, deletes, kvs }) {
  if (deletes) return kvs.map(deletionChangeOf);
  if (!put) return [];
  const [kv] = kvs;
  const expires = leaseAfter(put, kv) !== '0';
  return [changeOf(put.key, put.ignore_value ? (kv ?? {}) : put, kv, { expires })];
}

export class Rule {
  #running;
  #allow;

  /**
   * @param {Running} running
   * @param {NonNullable<StoreOptions['allow']>} allow
   */
  constructor(running, allow) {
    this.#running = running;
    this.#allow = allow;
  }

  /**
   * Whether the rule applies to a writer. It applies to callers outside the Worker, which in all
   * releases are exactly those with a prefix.
   *
   * @param {Partial<Caller>} writer
   * @returns {writer is Caller}
   */
  appliesTo(writer) {
    return writer.prefix !== undefined;
  }

  /**
   * Makes a write, or throws if the rule refuses it.
   *
   * @param {Caller} caller
   * @param {string} path
   * @param {string} body
   */
  async write(caller, path, body) {
    const request = canonical(path, body);
    const name = OPERATIONS[path];
    if (name) return this.#writeGuarded(caller, name, request);
    // These calls need no guards. Only the end of a lease can come between the check and the call,
    // and the call then fails or changes nothing.
    if (path.endsWith('/revoke')) await this.#checkRevocation(caller, request.ID);
    else await this.check(caller, [operationOf(path, request)]);
    return this.#running.ask(path, JSON.stringify(request), caller.user);
  }

  /**
   * Throws if the rule refuses one of the operations. Returns the comparisons that hold as long as
   * its verdict does.
   *
   * @param {Caller} caller
   * @param {Message[]} operations
   */
  async check(caller, operations) {
    if (!caller.claims) {
      throw new EtcdError(
        Code.FailedPrecondition,
        'kvorum: this store has a rule, and the Worker runs a release before 0.6.0, which passes no claims: redeploy it; nothing was written',
      );
    }
    const others = new RuleReads();
    for (;;) {
      const steps = [...others.keys().map((key) => ({ range: { key } })), ...stepsOf(operations)];
      const { header, responses } = await this.#call(caller, TXN, { success: readsOf(steps) });
      const reads = resultsOf(steps, responses);
      const shortened = await this.#shortenedKeys(caller, reads);
      others.during(reads, () => {
        for (const change of reads.flatMap(changesOf))
          this.#judge(caller, change, others, REFUSALS[change.type]);
        for (const kv of shortened)
          this.#judge(caller, deletionChangeOf(kv), others, REFUSALS.expiry);
      });
      if (others.isIncomplete) continue;
      const guards = reads.map((read) => guardOf(read, header.revision));
      return [...new Map(guards.map((guard) => [JSON.stringify(guard), guard])).values()];
    }
  }

  /** @param {Caller} caller @param {string} name @param {Message} request */
  async #writeGuarded(caller, name, request) {
    const success = [{ [`request_${name}`]: request }];
    for (let attempt = 0; attempt < ATTEMPTS; attempt += 1) {
      const compare = await this.check(caller, success);
      const { header, succeeded, responses } = await this.#call(caller, TXN, { compare, success });
      if (succeeded)
        return { code: 0, text: JSON.stringify({ ...responses[0][`response_${name}`], header }) };
    }
    const busy = "kvorum: the keys have kept changing during the check by the store's rule";
    throw new EtcdError(Code.ResourceExhausted, `${busy}; nothing was written`);
  }

  /** @param {Caller} caller @param {string} ID */
  async #checkRevocation(caller, ID) {
    const { keys = [] } = await this.#call(caller, TIME_TO_LIVE, { ID, keys: true });
    if (keys.length > KEYS_MAX) throw tooManyKeys();
    while (keys.length > 0) await this.check(caller, keys.splice(0, BATCH).map(deletionOf));
  }

  /**
   * The keys that the puts of a dry run would make expire sooner.
   *
   * @param {Caller} caller
   * @param {ReturnType<typeof resultsOf>} reads
   */
  async #shortenedKeys(caller, reads) {
    const timeToLive = (/** @type {string} */ ID) => this.#call(caller, TIME_TO_LIVE, { ID });
    const shortened = [];
    for (const { put, kvs } of reads) {
      const [kv] = kvs;
      if (!put || !kv) continue;
      const [before, after] = [kv.lease ?? '0', leaseAfter(put, kv)];
      if (await shortensLife(before, after, timeToLive, caller.grantedLeases)) shortened.push(kv);
    }
    return shortened;
  }

  /**
   * @param {Caller} caller
   * @param {ReturnType<typeof changesOf>[number]} change
   * @param {RuleReads} others
   * @param {string} refusal the reason for the client, unless the rule gives one
   */
  #judge({ claims, access, store }, change, others, refusal) {
    /** @type {unknown} */
    let verdict;
    try {
      verdict = (0, this.#allow)(/** @type {any} */ (Object.assign(change, { claims, access })));
      if (verdict instanceof Promise) {
        verdict.catch(() => {});
        throw new TypeError('allow must not be async');
      }
    } catch (error) {
      if (others.isIncomplete) return;
      // Only log the error, and do not return it, because it may contain a secret of the
      // application.
      console.error(`kvorum: the rule of store ${JSON.stringify(store)} has failed:`, error);
      throw denied("the store's rule has failed; the Worker's log has the cause");
    }
    if (verdict === true || others.isIncomplete) return;
    if (typeof verdict === 'string' && verdict) throw denied(verdict.slice(0, REASON_CHARACTERS));
    throw denied(refusal);
  }

  /** @param {Caller} caller @param {string} path @param {object} request */
  async #call({ user }, path, request) {
    return resultOf(await this.#running.ask(path, JSON.stringify(request), user));
  }
}

/** @param {string} key in base64 */
export const deletionOf = (key) => ({ request_delete_range: { key } });

/**
 * Returns an operation that covers all that a call of the Lock or Election service may change.
 *
 * @param {string} path
 * @param {Message} request
 */
function operationOf(path, { key, leader = {}, value }) {
  if (!path.endsWith('/proclaim')) return deletionOf(key ?? leader.key);
  return { request_put: { key: leader.key, lease: leader.lease, value } };
}
