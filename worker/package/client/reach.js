// Tracks whether an interactive client can reach its server by HTTP. A write that fails in transit
// has an unknown outcome, so during an outage the client probes with a read before it sends a
// write. It also probes an overloaded server, with a back-off that all writes share.

import { abortable } from './abortable.js';
import { isKind } from './error-kinds.js';
import { Code, EtcdError } from './error.js';

/** @import { Time } from './time.js' */
/** @import { Transport } from './transport.js' */

const PROBE_MS = 5000;
const [PAUSE_MIN_MS, PAUSE_MAX_MS] = [50, 30_000];
/** The back-off is reset after this long without a refusal. */
const CALM_MS = 5000;
const NO_PAUSE = { ms: 0, endsAt: -Infinity };

/**
 * Whether an error means that the server is unreachable. `ProxyFailed` is a proxy's status 500 or
 * 52x, which has the code `Unknown`.
 *
 * @param {any} error
 */
const isOutage = (error) => error?.code === Code.Unavailable || isKind(error, 'ProxyFailed');
/** @param {unknown} error */
const isOverload = (error) => isKind(error, 'Overloaded');

export class Reach {
  #transport;
  #time;
  #hasFailed = false;
  /** The last pause for an overloaded server. */
  #pause = NO_PAUSE;
  /** @type {Promise<void> | undefined} */
  #probe;

  /**
   * @param {Transport} transport
   * @param {Time} time
   */
  constructor(transport, time) {
    this.#transport = transport;
    this.#time = time;
  }

  get isInDoubt() {
    return (
      this.#transport.capabilities.order !== 'serial' &&
      (this.#hasFailed || globalThis.navigator?.onLine === false)
    );
  }

  /** How much longer writes must back off from an overloaded server. */
  get pauseMs() {
    return Math.max(this.#pause.endsAt - this.#time.now(), 0);
  }

  /** @param {any} error of any call */
  recordFailure(error) {
    this.#hasFailed ||= isOutage(error) || isOverload(error);
    if (!isOverload(error) || this.pauseMs > 0) return;
    const now = this.#time.now();
    const isNew = now - this.#pause.endsAt > CALM_MS;
    const ms = isNew ? PAUSE_MIN_MS : Math.min(2 * this.#pause.ms, PAUSE_MAX_MS);
    this.#pause = { ms, endsAt: now + ms * (0.5 + this.#time.random() / 2) };
  }

  /** Records that the server has accepted a write, which resets the back-off. */
  recordWrite() {
    this.#pause = NO_PAUSE;
  }

  /**
   * Probes the server with a read. Resolves if it answers, even with an error, unless that error
   * means an outage or overload.
   *
   * @param {AbortSignal} [signal]
   */
  check(signal) {
    this.#probe ??= this.#read().finally(() => (this.#probe = undefined));
    return abortable(this.#probe, signal);
  }

  async #read() {
    try {
      const request = { key: 'AA==', count_only: true };
      await this.#transport.call('/v3/kv/range', request, AbortSignal.timeout(PROBE_MS));
    } catch (error) {
      this.recordFailure(error);
      if (isOutage(error) || isOverload(error) || !(error instanceof EtcdError))
        throw new EtcdError(Code.Unavailable, `${error}`, {
          unsent: true,
          kind: Object(error).kind,
        });
    }
    this.#hasFailed = false;
  }
}
