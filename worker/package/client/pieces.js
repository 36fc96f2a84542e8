// Splits large messages on a store's socket into pieces. Neither a browser nor a Worker sees a
// WebSocket message before all of it has arrived, so both would mistake a slow connection for a
// dead one.
//
//   #OFFSET/LENGTH TEXT     a piece
//   #                       from a client: it is still receiving

import { Code, EtcdError } from './error.js';

export const RECEIVING = '#';
/** The size of a piece. Even at 64 kbit/s, one arrives before the socket times out as silent. */
const PIECE_BYTES = 32 * 1024;
const HEAD = /^#(\d{1,10})\/(\d{1,10}) /;

/** @param {string} message */
export const isPiece = (message) => message[0] === '#';

/**
 * Yields a small message whole, and a large one in pieces, starting at `offset`.
 *
 * @param {string} message
 * @returns {Generator<string, void, void>}
 */
export function* piecesOf(message, offset = 0) {
  if (message.length <= PIECE_BYTES) return yield message;
  for (let from = offset, to; from < message.length; from = to) {
    to = from + PIECE_BYTES;
    // Do not split a surrogate pair: half of one is not valid text for a WebSocket.
    if (Number(message.codePointAt(to - 1)) > 0xffff) to += 1;
    yield `#${from}/${message.length} ${message.slice(from, to)}`;
  }
}

/** Joins the pieces from one socket. */
export class Assembly {
  text = '';

  /**
   * Adds a piece. Returns the whole message if this was its last piece.
   *
   * @param {string} piece
   */
  add(piece) {
    const [head = '', offset, length] = HEAD.exec(piece) ?? [];
    if (offset === '0') this.text = '';
    const isNext = Number(offset) === this.text.length;
    this.text += piece.slice(head.length);
    const isLast = this.text.length >= Number(length);
    // Earlier pieces can be missing, because a store drops them when it is short of memory.
    if (!isNext || (!isLast && piece.length < PIECE_BYTES))
      throw new EtcdError(Code.Unavailable, 'kvorum: a piece of a message is missing');
    if (!isLast) return undefined;
    const message = this.text;
    this.text = '';
    return message;
  }
}
