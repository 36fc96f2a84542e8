// Runs a write by HTTP once. The table of recent writes is in the member's module
// (crates/etcd/callers/src/repeats.rs). Here a copy only waits while its write is running.

import { WRITES, splitId } from '../client/request-id.js';

/** @import { Exports as Wasm } from '../generated/kvorum_worker.js' */
/** @import { Answer } from './json.js' */

/**
 * Calls a function with a table and its module, if there is one.
 *
 * @typedef {<T>(use: (table: InstanceType<Wasm['RecentWrites']>, wasm: Wasm) => T) => T | undefined} WithTable
 */

/** The beginning of a request that has all of its ID. */
const HEAD_CHARACTERS = 80;

/** The writes that are running at one server, member or store. */
export class RunningWrites {
  /** @type {Map<string, Promise<Answer>>} */
  #answers = new Map();
  #withTable;

  /** @param {WithTable} withTable */
  constructor(withTable) {
    this.#withTable = withTable;
  }

  /**
   * Runs a write, unless it is a copy. If `call` throws, a later copy runs.
   *
   * @param {unknown[]} context the path, and all that determines the caller's rights
   * @param {string} body
   * @param {() => Promise<Answer>} call
   * @param {AbortSignal} [signal] is aborted when the caller has gone
   * @returns {Answer | Promise<Answer>}
   */
  once(context, body, call, signal) {
    const write = this.#withTable((_, wasm) => wasm.fingerprintOf(JSON.stringify(context), body));
    if (!write) return call();
    const name = write.join();
    const known = this.#answerTo(write) ?? this.#answers.get(name);
    if (known) return known;
    const running = call()
      .then((answer) => {
        // A write that was canceled may still be applied.
        const text = answer.code !== 0 && signal?.aborted ? undefined : answer.text;
        this.#withTable((table) => table.record(Date.now(), write, answer.code, text));
        return (text === undefined && this.#answerTo(write)) || answer;
      })
      .finally(() => this.#answers.delete(name));
    this.#answers.set(name, running);
    return running;
  }

  /** @param {Uint8Array} write */
  #answerTo(write) {
    const answer = this.#withTable((table) => table.answer(Date.now(), write));
    if (!answer) return undefined;
    return { code: Number.parseInt(answer), text: answer.slice(answer.indexOf(' ') + 1) };
  }
}

/** The JSON API of a server in Node or of a member on Cloudflare, which has a table of its own. */
export class Repeats {
  #process = crypto.getRandomValues(new Uint32Array(1))[0] || 1;
  #load;
  #object;
  /** @type {WeakMap<Wasm, RunningWrites>} weak, so that a broken instance can be collected */
  #writes = new WeakMap();

  /**
   * @param {() => Wasm | Promise<Wasm>} load returns the same instance until that breaks
   * @param {string} [object] the name of a member on Cloudflare, by which clients can reach it
   */
  constructor(load, object) {
    this.#load = load;
    this.#object = object;
  }

  /**
   * Runs a call, unless it is the copy of a write, or is bound to another process.
   *
   * @param {{ path: string, body: string, token?: string, signal?: AbortSignal }} request
   * @param {() => Promise<Answer>} call
   * @returns {Promise<Answer>}
   */
  async once({ path, body, token, signal }, call) {
    const head = body.slice(0, HEAD_CHARACTERS);
    if (!WRITES.test(path) || !splitId(head).id) return call();
    const wasm = await this.#load();
    // The member of a broken instance fails the call.
    if (wasm.hasCrashed) return call();
    const refusal = wasm.refusalOf(this.#process, head);
    if (refusal)
      return { code: 0, text: JSON.stringify({ ...JSON.parse(refusal), member: this.#object }) };
    let writes = this.#writes.get(wasm);
    if (!writes) {
      const table = new wasm.RecentWrites(this.#object !== undefined);
      writes = new RunningWrites((use) => use(table, wasm));
      this.#writes.set(wasm, writes);
    }
    return writes.once([path, token], body, call, signal);
  }
}
