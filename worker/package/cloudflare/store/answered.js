// The answers to recent writes by HTTP, so that a request which arrives twice is applied once.
// client/request-id.js says why one may.

import { splitId } from '../../client/request-id.js';

/** @typedef {import('./calls.js').Answer} Answer */

/** The most that is kept, in characters; each answer counts `ENTRY_SIZE` more than it has. */
const [TOTAL_SIZE, ENTRY_SIZE] = [2 ** 20, 100];

export class Answered {
  /** @type {Map<string, { answer: Promise<Answer>, size: number }>} The oldest first. */
  #entries = new Map();
  #size = 0;

  /**
   * Runs a call, unless this caller has made it before.
   *
   * @param {import('./calls.js').Caller} caller
   * @param {string} body
   * @param {(request: string) => Promise<Answer>} call
   */
  once({ access, prefix, user }, body, call) {
    const { id, request } = splitId(body);
    if (id === undefined) return call(request);
    const name = JSON.stringify([id, access, prefix, user]);
    const known = this.#entries.get(name);
    if (known) return known.answer;
    const entry = { answer: call(request), size: 0 };
    this.#entries.set(name, entry);
    const keep = (text = '') => this.#count(entry, name.length + text.length + ENTRY_SIZE);
    entry.answer.then(
      ({ text }) => keep(text),
      () => keep(),
    );
    return entry.answer;
  }

  /** Counts an answer, and forgets older ones to make room. @param {{ size: number }} entry @param {number} size */
  #count(entry, size) {
    for (const [name, old] of this.#entries) {
      if (this.#size + size <= TOTAL_SIZE) break;
      if (old.size === 0) continue;
      this.#entries.delete(name);
      this.#size -= old.size;
    }
    entry.size = size;
    this.#size += size;
  }
}
