// The messages of which a store has only the first pieces. They share one budget, and the slowest gives
// way, so a client cannot keep memory from others by trickling bytes.

import { Code } from '../../client/error.js';
import { Assembly } from '../../client/pieces.js';
import { DEADLINE_MS } from '../../client/protocol.js';
import { REQUEST_BYTES } from '../../http/routes.js';
import { tooLarge } from './calls.js';

/** @typedef {Pick<import('./sockets.js').Connection, 'close'>} Connection */

const ALL_BYTES = 4 * REQUEST_BYTES;
const TOO_SLOW = { code: Code.Unavailable, text: 'kvorum: a large message arrives too slowly' };

export class Uploads {
  /** @type {Map<Connection, { assembly: Assembly, beganAt: number, heardAt: number }>} */
  #open = new Map();

  /** Returns the message if this piece is its last. @param {Connection} connection @param {string} piece */
  add(connection, piece) {
    const now = Date.now();
    for (const [other, { heardAt }] of this.#open)
      if (now - heardAt > DEADLINE_MS) other.close(TOO_SLOW);
    const { assembly = new Assembly(), beganAt = now } = this.#open.get(connection) ?? {};
    const message = assembly.add(piece);
    if ((message ?? assembly.text).length > REQUEST_BYTES) throw tooLarge();
    if (message === undefined) this.#open.set(connection, { assembly, beganAt, heardAt: now });
    else this.drop(connection);
    this.#makeRoom(now);
    return message;
  }

  /** @param {Connection} connection */
  drop(connection) {
    this.#open.delete(connection);
  }

  /** @param {number} now */
  #makeRoom(now) {
    const uploads = [...this.#open].map(([connection, { assembly, beganAt }]) => {
      const bytes = assembly.text.length;
      return { connection, bytes, rate: bytes / (now - beganAt + 1) };
    });
    let kept = 0;
    for (const { connection, bytes } of uploads.sort((a, b) => b.rate - a.rate))
      if ((kept += bytes) > ALL_BYTES) connection.close(TOO_SLOW);
  }
}
