// The Workers in which members run.

import { batched, ports } from '../host/batch.js';
import { RELEASED } from '../host/starts.js';
import { startThread } from './workers.js';

/** @import { ErrorKind } from '../index.js' */

/** A Worker that can run one member after another. */
export class Thread {
  /** @type {((message: any) => void) | null} */
  onmessage = null;
  isTerminated = false;
  #worker;
  #post;
  /**
   * Resolves when the last start or stop is over.
   *
   * @type {Promise<unknown>}
   */
  #settled = Promise.resolve();
  /** @type {{ types: string[], resolve(value?: unknown): void } | undefined} */
  #awaited;

  /** @param {string | URL | undefined} script */
  constructor(script) {
    const worker = startThread(script, (reason, kind) => this.fail(reason, kind));
    worker.onmessage = ({ data }) => {
      for (const message of data) {
        if (this.#awaited?.types.includes(message.type)) this.#endWait();
        if (message.type === 'closing') this.#failWith(RELEASED);
        else this.onmessage?.(message);
      }
    };
    this.#worker = worker;
    this.#post = batched((/** @type {object[]} */ all) => worker.postMessage(all, ports(all)));
  }

  /** @param {{ type: string }} message */
  post(message) {
    if (message.type === 'start') this.#settled = this.#await('started', 'failed');
    this.#post(message);
  }

  /** Resolves when the Worker has loaded its script and runs no member, or is terminated. */
  vacate() {
    this.onmessage = null;
    this.#settled = this.#settled.then(() => {
      if (this.isTerminated) return undefined;
      this.#post({ type: 'stop' });
      return this.#await('stopped');
    });
    return this.#settled;
  }

  /**
   * Makes the member sync the writes that it was sent, close its files and fail. The Worker does this
   * in one event, which WebKit still runs before it suspends the Workers of a page.
   *
   * @param {boolean} isFrozen whether the page is, whose Workers may then get no further event
   */
  releaseFiles(isFrozen) {
    // A start takes many events, and has no writes yet.
    if (isFrozen || this.#awaited?.types.includes('started')) this.#failWith(RELEASED);
    else this.#post({ type: 'release' });
  }

  /**
   * Terminates the Worker, and reports its member as failed.
   *
   * @param {string} reason
   * @param {ErrorKind} [kind]
   */
  fail(reason, kind) {
    this.#failWith({ type: 'failed', reason, kind });
  }

  /** @param {object} message */
  #failWith(message) {
    if (this.isTerminated) return;
    this.#terminate();
    this.onmessage?.(message);
  }

  #terminate() {
    this.isTerminated = true;
    this.#worker.terminate();
    this.#endWait();
  }

  #endWait() {
    this.#awaited?.resolve();
    this.#awaited = undefined;
  }

  /** Is called when the member has ended, or is no longer needed. */
  end() {
    this.#terminate();
  }

  /** @param {string[]} types */
  #await(...types) {
    return new Promise((resolve) => (this.#awaited = { types, resolve }));
  }
}

/** A Worker that outlasts its member, because its script may not be available a second time. */
export class StandbyThread extends Thread {
  end() {
    return this.vacate();
  }
}
