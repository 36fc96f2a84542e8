// The writes that change a store's keys. The member gets them in the order of their arrival,
// although some need other requests first:
//
//   arrival ──► token ──► leases for a `ttl` ──► wait for earlier writes ──► rule ──► member
//
// Usually the next write may proceed as soon as the member has received this one. A write that the
// rule checks runs alone: it waits until the earlier ones are applied, and blocks the later ones
// until it is applied itself.

import { Code, EtcdError } from '../../client/error.js';
import { WRITE, putsOf, withLeases } from '../../client/ttl.js';
import { PUT, TXN, refusal, resultOf } from './calls.js';
import { Rule } from './rule.js';

/** @import { Client } from '../../index.js' */
/** @import { StoreOptions } from '../index.js' */
/** @import { Answer, Caller } from './calls.js' */
/** @import { Chains } from './chains.js' */
/** @import { Running } from './running.js' */

/**
 * @typedef {Pick<Caller, 'user'> & Partial<Caller>} Writer a caller, or the store itself
 * @typedef {(request: string) => Promise<Answer>} Send
 */

/**
 * The most puts in a transaction with a `ttl`: as many as a member accepts in both branches. Each
 * may need a lease.
 */
const PUTS_MAX = 256;

export class Writes {
  #running;
  #rule;
  #chains;
  /**
   * Resolves when no earlier write blocks the next one.
   *
   * @type {Promise<unknown>}
   */
  #last = Promise.resolve();
  /**
   * The writes that the member has not answered yet.
   *
   * @type {Set<Promise<Answer>>}
   */
  #pending = new Set();

  /**
   * @param {Running} running
   * @param {StoreOptions['allow']} allow
   * @param {Chains} [chains]
   */
  constructor(running, allow, chains) {
    this.#chains = chains;
    this.#running = running;
    this.#rule = allow && new Rule(running, allow);
  }

  /**
   * Holds all later writes back until this work has ended.
   *
   * @param {Promise<unknown>} work
   */
  waitFor(work) {
    this.#last = Promise.allSettled([this.#last, work]).then(() => {});
  }

  /**
   * Makes a client's write, if its token allows it.
   *
   * @param {Caller} caller
   * @param {string} path
   * @param {string} body
   */
  call(caller, path, body) {
    return this.#inOrder(caller, path, async (send) =>
      send(await this.#running.admit(caller, path, body)),
    );
  }

  /**
   * Makes a write that the store has built.
   *
   * @param {Writer} writer
   * @param {string} path
   * @param {string} body
   */
  submit(writer, path, body) {
    return this.#inOrder(writer, path, (send) => send(body));
  }

  /**
   * Makes a put or a transaction whose puts have the field `ttl`.
   *
   * @param {Caller} caller
   * @param {Record<string, unknown>} given
   * @param {Send} grant
   */
  callWithTtl(caller, given, grant) {
    const running = this.#running;
    const path = given.key === undefined ? TXN : PUT;
    /** @type {string[]} */
    const grantedLeases = [];
    const etcd = {
      /**
       * Makes the calls for the leases. They change no key, so they bypass the order of writes.
       *
       * @type {Client['call']}
       */
      async call(name, message) {
        const body = JSON.stringify(message);
        if (name !== 'lease/grant')
          return resultOf(await running.ask(`/v3/${name}`, body, caller.user));
        const granted = resultOf(await grant(body));
        grantedLeases.push(granted.ID);
        return granted;
      },
    };
    return this.#inOrder({ ...caller, grantedLeases }, path, async (send) => {
      const request = JSON.parse(await running.admit(caller, path, JSON.stringify(given)));
      if (putsOf(request).length > PUTS_MAX)
        throw new EtcdError(Code.InvalidArgument, 'etcdserver: too many operations in txn request');
      const write = async () => resultOf(await send(JSON.stringify(request)));
      return {
        code: 0,
        text: JSON.stringify({ [WRITE]: await withLeases(etcd, request, write, {}) }),
      };
    }).catch(refusal);
  }

  /**
   * Throws if the rule would refuse this operation of a transaction now.
   *
   * @param {Caller} caller
   * @param {object} operation
   */
  async check(caller, operation) {
    if (this.#rule?.appliesTo(caller)) await this.#rule.check(caller, [operation]);
  }

  /**
   * Queues a write behind all earlier ones.
   *
   * @param {Writer} writer
   * @param {string} path
   * @param {(send: Send) => Promise<Answer>} work calls `send` at most once
   */
  async #inOrder(writer, path, work) {
    const earlier = this.#last;
    const trace = this.#chains?.trace(writer, path);
    let release = () => {};
    const released = new Promise((resolve) => {
      release = () => resolve(undefined);
    });
    this.#last = earlier.then(() => released);
    /** @type {Send} */
    const send = async (request) => {
      await earlier;
      if (this.#rule?.appliesTo(writer)) {
        await Promise.allSettled(this.#pending);
        return this.#rule.write(writer, path, request);
      }
      const answer = this.#running.ask(path, request, writer.user, writer.isOwn);
      trace?.(request, answer);
      this.#pending.add(answer);
      release();
      return answer.finally(() => this.#pending.delete(answer));
    };
    return work(send).finally(release);
  }
}
