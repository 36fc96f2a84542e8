// Increments in a store. It runs the client's loop beside its data, as the caller, and for each key one
// at a time. So an increment obeys tokens and users as its reads and writes would.

import { toBase64 } from '../../client/bytes.js';
import { INCREMENT, add, checkIncrement } from '../../client/counter.js';
import { Code, EtcdError } from '../../client/error.js';
import { REAL_TIME } from '../../client/time.js';
import { Turns } from './turns.js';
import { bytesOf, resultOf } from './calls.js';

/** The increments that wait in a store. */
const WAITING_MAX = 10_000;
/** The time after which an increment gives way to plain writes that keep changing its key. */
const TIMEOUT_MS = 30_000;

const tooBusy = () =>
  new EtcdError(Code.ResourceExhausted, 'etcdserver: too many requests; nothing was counted');

export class Counters {
  #running;
  #turns = new Turns();

  /** @param {import('./running.js').Running} running */
  constructor(running) {
    this.#running = running;
  }

  /** @param {import('./calls.js').Caller} caller @param {Record<string, any>} request */
  async increment(caller, request) {
    const running = this.#running;
    const wanted = checkIncrement(toBase64(bytesOf(request.key)), request);
    // For its token the increment is one write, however many requests it takes.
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
