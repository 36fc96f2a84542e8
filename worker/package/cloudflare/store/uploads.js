// Holds the messages of which a store has received only the first pieces. Such an upload outlives
// its socket for a while, so that the session can send the rest on a new one. All uploads share one
// memory budget, and the slowest is dropped first, so a client cannot block others by trickling
// bytes.

import { Assembly } from '../../client/pieces.js';
import { DEADLINE_MS } from '../../client/protocol.js';
import { REQUEST_BYTES } from '../../http/routes.js';
import { tooLarge } from './calls.js';

const ALL_BYTES = 4 * REQUEST_BYTES;
const FIRST_ID = /^\[\{"id":(\d{1,15}),/;

export class Uploads {
  /**
   * The unfinished upload of each session.
   *
   * @type {Map<string, { assembly: Assembly, beganAt: number, receivedAt: number, isOvertaken?: boolean }>}
   */
  #open = new Map();

  /**
   * The first request in a session's unfinished message, and how much has arrived.
   *
   * @param {string} session
   */
  of(session) {
    const upload = this.#open.get(session);
    const text =
      upload && !upload.isOvertaken && Date.now() - upload.receivedAt < DEADLINE_MS
        ? upload.assembly.text
        : '';
    const [, id] = FIRST_ID.exec(text) ?? [];
    return id ? { id: Number(id), offset: text.length } : undefined;
  }

  /**
   * Adds a piece, and returns the whole message if this was its last. Throws if earlier pieces were
   * dropped.
   *
   * @param {string} session
   * @param {string} piece
   */
  add(session, piece) {
    const now = Date.now();
    const { assembly = new Assembly(), beganAt = now } = this.#open.get(session) ?? {};
    this.#open.delete(session);
    const message = assembly.add(piece);
    if ((message ?? assembly.text).length > REQUEST_BYTES) throw tooLarge();
    if (message === undefined) this.#open.set(session, { assembly, beganAt, receivedAt: now });
    this.#makeRoom(now);
    return message;
  }

  /**
   * Records that a complete message has arrived. Its requests will run, so `of` must no longer
   * report an earlier upload, which the client would take as proof that they have not.
   *
   * @param {string} session
   */
  onWholeMessage(session) {
    const upload = this.#open.get(session);
    if (upload) upload.isOvertaken = true;
  }

  /** @param {number} now */
  #makeRoom(now) {
    const uploads = [...this.#open].map(([session, { assembly, beganAt, receivedAt }]) => {
      const bytes = assembly.text.length;
      return { session, bytes, receivedAt, rate: bytes / (now - beganAt + 1) };
    });
    let kept = 0;
    for (const { session, bytes, receivedAt } of uploads.sort((a, b) => b.rate - a.rate))
      if (now - receivedAt > DEADLINE_MS || (kept += bytes) > ALL_BYTES) this.#open.delete(session);
  }
}

/**
 * The uploads of all stores in this isolate. They are global, because the stores share its memory,
 * and an upload must survive the eviction of a member.
 */
export const uploads = new Uploads();
