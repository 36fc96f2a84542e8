// The messages of which a store has only the first pieces. One outlasts its socket for a while, so that
// its session can send the rest on the next. They share one budget, and the slowest gives way, so a
// client cannot keep memory from others by trickling bytes.

import { Assembly } from '../../client/pieces.js';
import { DEADLINE_MS } from '../../client/protocol.js';
import { REQUEST_BYTES } from '../../http/routes.js';
import { tooLarge } from './calls.js';

const ALL_BYTES = 4 * REQUEST_BYTES;
const FIRST_ID = /^\[\{"id":(\d{1,15}),/;

export class Uploads {
  /** @type {Map<string, { assembly: Assembly, beganAt: number, receivedAt: number, isOvertaken?: boolean }>} By session. */
  #open = new Map();

  /** The first request in a session's unfinished message, and how much has arrived. @param {string} session */
  of(session) {
    const upload = this.#open.get(session);
    const text =
      upload && !upload.isOvertaken && Date.now() - upload.receivedAt < DEADLINE_MS
        ? upload.assembly.text
        : '';
    const [, id] = FIRST_ID.exec(text) ?? [];
    return id ? { id: Number(id), offset: text.length } : undefined;
  }

  /** Returns the message if this piece is its last. Throws if earlier ones are gone. @param {string} session @param {string} piece */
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

  /** Notes a whole message. Its requests run, so `of` must not say that they have not arrived. @param {string} session */
  noteWhole(session) {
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

/** Those of all stores in this isolate, which share its memory. They outlast the eviction of a member. */
export const uploads = new Uploads();
