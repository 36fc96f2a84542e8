// Whether an interactive client reaches its server by HTTP. A write that fails on its way has an unknown
// outcome, so during an outage a read goes first.

import { Code, EtcdError } from './error.js';

const PROBE_MS = 5000;

/** A proxy's status 500 or 52x has the code `Unknown`. @param {any} error */
const isOutage = (error) => error?.code === Code.Unavailable || /: HTTP 5\d\d: /.test(error);

export class Reach {
  #way;
  #hasFailed = false;
  /** @type {Promise<void> | undefined} */
  #probe;

  /** @param {import('./way.js').Way} way */
  constructor(way) {
    this.#way = way;
  }

  get isInDoubt() {
    return !this.#way.ordersAll && (this.#hasFailed || globalThis.navigator?.onLine === false);
  }

  /** @param {any} error of any call */
  noteFailure(error) {
    this.#hasFailed ||= isOutage(error);
  }

  /** Resolves if the server answers a read, be it with a refusal. */
  check() {
    return (this.#probe ??= this.#read().finally(() => (this.#probe = undefined)));
  }

  async #read() {
    try {
      const request = { key: 'AA==', count_only: true };
      await this.#way.call('/v3/kv/range', request, AbortSignal.timeout(PROBE_MS));
    } catch (error) {
      if (isOutage(error) || !(error instanceof EtcdError))
        throw new EtcdError(Code.Unavailable, `${error}`, { unsent: true });
    }
    this.#hasFailed = false;
  }
}
