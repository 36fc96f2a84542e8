// Runs increments inside a store. It uses the client's compare-and-swap loop, one increment at a
// time for each key. The loop runs as the caller, so tokens and users restrict an increment just as
// they would its reads and writes.

import { toBase64 } from '../../client/bytes.js';
import { INCREMENT, add, checkIncrement } from '../../client/counter.js';
import { Code, EtcdError } from '../../client/error.js';
import { REAL_TIME } from '../../client/time.js';
import { Turns } from './turns.js';
import { bytesOf, resultOf } from './calls.js';

/** @import { Caller } from './calls.js' */
/** @import { Running } from './running.js' */

/** The most increments that may be queued in a store. */
const WAITING_MAX = 10_000;
/** An increment fails after this long if plain writes keep changing its key. */
const TIMEOUT_MS = 30_000;

const tooBusy = () =>
  new EtcdError(Code.ResourceExhausted, 'etcdserver: too many requests; nothing was counted');

export class Counters {
  #running;
  #turns = new Turns();

  /** @param {Running} running */
  constructor(running) {
    this.#running = running;
  }

  /** @param {Caller} caller @param {Record<string, any>} request */
  async increment(caller, request) {
    const running = this.#running;
    const wanted = checkIncrement(toBase64(bytesOf(request.key)), request);
    // Charge the token's rate limit once for the increment, however many requests it takes.
    await running.admit(caller, '/v3/kv/put', JSON.stringify({ key: wanted.key }));
    const inner = { ...caller, limits: caller.limits && { valueBytes: caller.limits.valueBytes } };
    const deadline = Date.now() + TIMEOUT_MS;
    const etcd = {
      /** @param {string} path @param {any} message */
      async call(path, message) {
        if (path === 'kv/txn' && Date.now() > deadline) throw tooBusy();
        return resultOf(await running.call(inner, `/v3/${path}`, JSON.stringify(message)));
      },
    };
    if (this.#turns.size >= WAITING_MAX) throw tooBusy();
    const sum = await this.#turns.run(wanted.key, () => add(etcd, wanted, REAL_TIME));
    return { code: 0, text: JSON.stringify({ [INCREMENT]: `${sum}` }) };
  }
}
