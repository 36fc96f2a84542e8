// Counters. An increment begins as a transaction that reads the key, with one extra field that etcd
// does not know.
//
//   a store          sees the field, runs `add` locally, and answers with the sum
//   all other hosts  ignore the field, and the client runs `add` with the value that was read

import { textFromBase64, toBase64 } from './bytes.js';
import { Code, EtcdError } from './error.js';
import { shown } from './options.js';
import { pauses, sleep } from './pauses.js';
import { ttlField, withLeases } from './ttl.js';

/** @import { Client } from '../index.js' */
/** @import { Time } from './time.js' */

/**
 * @typedef {Pick<Client, 'call'>} Caller
 * @typedef {{ key: string, by: number, ttl?: number }} Increment its key is in base64
 */

/** The name of the field that holds the increment in a request, and the sum in a store's answer. */
export const INCREMENT = 'kvorum_increment';

const MAX = BigInt(Number.MAX_SAFE_INTEGER);
const WHOLE_NUMBER = /^-?\d{1,64}$/;

/** @param {string} key */
const readOf = (key) => ({ success: [{ request_range: { key } }] });

/**
 * @param {string} key in base64
 * @param {{ by?: number, ttl?: number }} options
 * @returns {Increment}
 */
export function checkIncrement(key, { by = 1, ttl }) {
  if (!Number.isSafeInteger(by)) throw new RangeError(`by is a whole number, and not ${shown(by)}`);
  return { key, by, ...ttlField({ ttl }) };
}

/**
 * @param {Caller} etcd
 * @param {Increment} wanted
 * @param {Time} time
 * @param {AbortSignal | undefined} signal
 * @param {{ counts?: boolean }} host records whether the server runs increments itself
 */
export async function increment(etcd, wanted, time, signal, host) {
  const read = await etcd.call(
    'kv/txn',
    { ...readOf(wanted.key), [INCREMENT]: wanted },
    { signal },
  );
  host.counts = INCREMENT in read;
  return host.counts ? Number(read[INCREMENT]) : add(etcd, wanted, time, { signal, read });
}

/**
 * Adds to a counter by compare-and-swap, until no other write interferes. Only a swap that is known
 * to have failed is repeated (swaps.js), so the increment is applied at most once.
 *
 * @param {Caller} etcd
 * @param {Increment} increment
 * @param {Time} time
 * @param {{ signal?: AbortSignal, read?: any }} [options] `read` is the answer of a first read
 */
export async function add(etcd, { key, by, ttl }, time, { signal, read } = {}) {
  const pause = pauses(time);
  for (; ; read = undefined) {
    read ??= await etcd.call('kv/txn', readOf(key), { signal });
    const [kv] = read.responses[0].response_range.kvs ?? [];
    const sum = sumOf(key, kv ? textFromBase64(kv.value ?? '') : '0', by);
    const put = { key, value: toBase64(`${sum}`), ...(kv ? { ignore_lease: true } : { ttl }) };
    const swap = {
      compare: [{ key, target: 'MOD', mod_revision: kv?.mod_revision ?? '0' }],
      success: [{ request_put: put }],
    };
    const send = () => etcd.call('kv/txn', swap, { signal });
    if ((await withLeases(etcd, swap, send, { signal })).succeeded) return sum;
    // With a test's clock, retry without a pause, so that the test need not advance it. That cannot
    // loop for ever, because each conflict means that another client has made progress.
    await sleep(time.isManual ? 0 : pause.next(), time, signal);
  }
}

/** @param {string} key @param {string} value @param {number} by */
function sumOf(key, value, by) {
  /** @param {number} code @param {string} problem */
  const refusal = (code, problem) =>
    new EtcdError(code, `kvorum: ${JSON.stringify(textFromBase64(key))} ${problem}`);
  if (!WHOLE_NUMBER.test(value))
    throw refusal(Code.FailedPrecondition, 'is no counter: its value is not a whole number');
  const sum = BigInt(value) + BigInt(by);
  if (sum > MAX || sum < -MAX)
    throw refusal(Code.OutOfRange, `would overflow: a counter stays within ±${MAX}`);
  return Number(sum);
}
