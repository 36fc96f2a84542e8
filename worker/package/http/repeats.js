// Recognises the copy of a write by HTTP, so that the write is applied once. client/request-id.js says
// why there are copies.

import { Code } from '../client/error.js';
import { WRITES, splitId } from '../client/request-id.js';

/** @import { Answer } from './json.js' */

const KEPT_MS = 60_000;
/** The characters of all answers together, and those of one answer. */
const [TOTAL_SIZE, ANSWER_SIZE] = [4_000_000, 16_000];
/** What an entry counts beside its texts. */
const ENTRY_SIZE = 100;
const LOST = {
  code: Code.Unavailable,
  text: 'kvorum: this request was made already, and its answer was lost',
};

/**
 * FNV-1a. It tells two requests with one ID apart, and needs no strength: a caller harms only
 * itself.
 *
 * @param {string} text
 */
export function checksum(text) {
  let sum = 0x811c9dc5;
  for (let at = 0; at < text.length; at += 1)
    sum = Math.imul(sum ^ text.charCodeAt(at), 0x01000193);
  return sum;
}

/** The answers to recent writes. */
export class KeptAnswers {
  /**
   * The oldest first.
   *
   * @type {Map<string, { answer: Answer, size: number, at: number }>}
   */
  #entries = new Map();
  #size = 0;

  /** @param {string} name */
  get(name) {
    return this.#entries.get(name)?.answer;
  }

  /** @param {string} name @param {Answer} given */
  keep(name, given) {
    const answer = given.text.length > ANSWER_SIZE ? LOST : given;
    const entry = { answer, size: name.length + answer.text.length + ENTRY_SIZE, at: Date.now() };
    this.#size += entry.size - (this.#entries.get(name)?.size ?? 0);
    this.#entries.set(name, entry);
    for (const [other, { size, at }] of this.#entries) {
      if (this.#size <= TOTAL_SIZE && entry.at - at < KEPT_MS) break;
      this.#entries.delete(other);
      this.#size -= size;
    }
  }
}

/** The running and the recent writes of one member's JSON API. */
export class Repeats {
  /** @type {Map<string, Promise<Answer>>} */
  #running = new Map();
  #kept = new KeptAnswers();

  /**
   * Runs a call, unless it is the copy of a write. The signal is aborted when the caller has gone.
   *
   * @param {{ path: string, body: string, token?: string, signal?: AbortSignal }} request
   * @param {() => Promise<Answer>} call
   * @returns {Answer | Promise<Answer>}
   */
  once({ path, body, token, signal }, call) {
    const id = WRITES.test(path) && splitId(body).id;
    if (!id) return call();
    const name = JSON.stringify([id, path, token, checksum(body)]);
    const known = this.#kept.get(name) ?? this.#running.get(name);
    if (known) return known;
    const running = call()
      .then((given) => {
        // A write that was canceled may still be applied.
        const answer = given.code !== 0 && signal?.aborted ? LOST : given;
        this.#kept.keep(name, answer);
        return answer;
      })
      .finally(() => this.#running.delete(name));
    this.#running.set(name, running);
    return running;
  }
}
