// `/v3/maintenance/snapshot` in a Durable Object: the lines of a backup, made as the client reads them.

import { Code } from '../../client/error.js';
import { errorLine, resultLine } from '../../http/json.js';

// Each backup holds a few megabytes. A further one ends the oldest, whose client may be gone.
const BACKUPS_MAX = 2;
const TOO_MANY = `kvorum: an object makes at most ${BACKUPS_MAX} backups at a time`;

const encoder = new TextEncoder();

export class Backups {
  /** @type {Set<{ answers?: AsyncGenerator<string, void> }>} */
  #running = new Set();
  /** The backups that have no first line yet. */
  #starting = 0;

  /**
   * Returns the lines. Throws if there is not even a first one, so that a refusal gets its status.
   *
   * @param {AsyncGenerator<string, void>} source the answers in JSON
   */
  async start(source) {
    if (this.#starting >= BACKUPS_MAX)
      throw Object.assign(new Error(TOO_MANY), { code: Code.ResourceExhausted });
    this.#starting += 1;
    const first = await source.next().finally(() => {
      this.#starting -= 1;
    });
    /** @type {{ answers?: AsyncGenerator<string, void> }} */
    const backup = { answers: source };
    this.#running.add(backup);
    if (this.#running.size > BACKUPS_MAX) this.#end([...this.#running][0]);
    return this.#lines(backup, String(first.value));
  }

  /**
   * @param {{ answers?: AsyncGenerator<string, void> }} backup
   * @param {string} first
   */
  #lines(backup, first) {
    const line = (/** @type {string} */ answer) => encoder.encode(resultLine(answer));
    return new ReadableStream({
      start: (lines) => lines.enqueue(line(first)),
      pull: async (lines) => {
        /** @type {{ code: number, message: string }} */
        let error = { code: Code.ResourceExhausted, message: TOO_MANY };
        try {
          const next = await backup.answers?.next();
          if (next && !next.done) return lines.enqueue(line(next.value));
          if (next) {
            this.#end(backup);
            return lines.close();
          }
        } catch (failure) {
          const { code = Code.Unknown, message } = /** @type {Error & { code?: number }} */ (
            failure
          );
          error = { code, message };
        }
        this.#end(backup);
        lines.enqueue(encoder.encode(errorLine(error)));
        return lines.close();
      },
      cancel: () => this.#end(backup),
    });
  }

  /** @param {{ answers?: AsyncGenerator<string, void> }} backup */
  #end(backup) {
    backup.answers = undefined;
    this.#running.delete(backup);
  }
}
