// Accounts for the unanswered writes of a client of a server. It limits their memory, and warns if
// they fall behind.

import { Code, EtcdError } from './error.js';
import { withOutcome } from './outcome.js';

/** @import { Write } from './write.js' */

/**
 * The memory limit for the pending writes of an interactive client, and the overhead of one write
 * in addition to its request.
 */
const [BYTES_MAX, WRITE_BYTES] = [32 * 1024 * 1024, 1024];
/** The memory of a put that a newer one has replaced. Only its promise is left. */
const REPLACED_BYTES = 128;
/**
 * The client warns if writes wait this long while answers keep arriving, at most half of this time
 * apart. The cause is then a backlog, and not an outage.
 */
const LAG_MS = 3000;

/** @param {Event} event */
const confirmLeaving = (event) => event.preventDefault();

export class Backlog {
  #isInteractive;
  #bytes = 0;
  /** The times of the first and the last answer in the current run of answers without a gap. */
  #answers = { from: 0, to: -Infinity };
  #hasWarned = false;
  #onUnload = { handleEvent: confirmLeaving };

  /** @param {boolean} isInteractive */
  constructor(isInteractive) {
    this.#isInteractive = isInteractive;
  }

  /**
   * Throws if the backlog is full. It refuses small writes too, so that none overtakes a larger one
   * that was refused.
   */
  checkCapacity() {
    if (!this.#isInteractive || this.#bytes < BYTES_MAX) return;
    const text = `kvorum: ${BYTES_MAX >> 20} MiB of writes wait for the server; write again when they are sent`;
    throw withOutcome(new EtcdError(Code.ResourceExhausted, text, { kind: 'BacklogFull' }), true);
  }

  /**
   * @param {Write} write
   * @param {1 | -1} sign 1 when the write is queued, -1 when it is settled
   */
  count({ footprint, replaces }, sign) {
    this.#bytes += sign * (WRITE_BYTES + footprint.bytes + replaces * REPLACED_BYTES);
    const page = this.#isInteractive ? globalThis.document?.defaultView : undefined;
    if (this.#bytes > 0) page?.addEventListener('beforeunload', this.#onUnload);
    else page?.removeEventListener('beforeunload', this.#onUnload);
  }

  /** @param {Write} write @param {number} now */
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
