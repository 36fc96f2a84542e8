// The writes of a client of a server that have no answer yet: their memory, and warnings about them.

import { Code, EtcdError } from './error.js';
import { withOutcome } from './outcome.js';

/** The memory for the writes of an interactive client, and what each takes beside its request. */
const [BYTES_MAX, WRITE_BYTES] = [32 * 1024 * 1024, 1024];
/** Of a replaced put, only its promise is left. */
const REPLACED_BYTES = 128;
/** The client warns when writes wait this long, although answers keep coming within half of it. */
const LAG_MS = 3000;

/** @param {Event} event */
const confirmLeaving = (event) => event.preventDefault();

export class Backlog {
  #isInteractive;
  #bytes = 0;
  /** The times of the first and the last of the answers that have come without a break. */
  #answers = { from: 0, to: -Infinity };
  #hasWarned = false;
  #onUnload = { handleEvent: confirmLeaving };

  /** @param {boolean} isInteractive */
  constructor(isInteractive) {
    this.#isInteractive = isInteractive;
  }

  /** Small writes are refused too, so that none goes ahead of a larger one that was refused. */
  checkCapacity() {
    if (!this.#isInteractive || this.#bytes < BYTES_MAX) return;
    const text = `kvorum: ${BYTES_MAX >> 20} MiB of writes wait for the server; write again when they are sent`;
    throw withOutcome(new EtcdError(Code.ResourceExhausted, text, { kind: 'BacklogFull' }), true);
  }

  /** @param {import('./write.js').Write} write @param {1 | -1} sign whether it begins or ends */
  count({ footprint, replaces }, sign) {
    this.#bytes += sign * (WRITE_BYTES + footprint.bytes + replaces * REPLACED_BYTES);
    const page = this.#isInteractive ? globalThis.document?.defaultView : undefined;
    if (this.#bytes > 0) page?.addEventListener('beforeunload', this.#onUnload);
    else page?.removeEventListener('beforeunload', this.#onUnload);
  }

  /** @param {import('./write.js').Write} write @param {number} now */
  recordAnswer({ madeAt, hasWaited, conflictsWithAll }, now) {
    const answers = this.#answers;
    if (now - answers.to > LAG_MS / 2) answers.from = now;
    answers.to = now;
    const isLate = now - Math.max(madeAt, answers.from) > LAG_MS;
    if (this.#hasWarned || !isLate || !(hasWaited || conflictsWithAll)) return;
    this.#hasWarned = true;
    console.warn(
      `kvorum: writes wait over ${LAG_MS / 1000} s behind earlier ones. ` +
        'Where only the newest value of a key matters, put it with { coalesce: true }',
    );
  }
}
