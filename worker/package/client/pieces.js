// Large messages on a store's socket go in pieces, because neither a browser nor a Worker can see a
// part of a message, and each would take a slow line for a dead one.
//
//   #OFFSET/LENGTH TEXT     a piece
//   #                       from a client: it is still receiving

import { Code, EtcdError } from './error.js';

export const RECEIVING = '#';
/** At 64 kbit/s, a piece arrives before its socket counts as silent. */
const PIECE_BYTES = 32 * 1024;
const HEAD = /^#(\d{1,10})\/(\d{1,10}) /;

/** @param {string} message */
export const isPiece = (message) => message[0] === '#';

/** Yields a message whole, or its pieces from an offset on. @param {string} message */
export function* piecesOf(message, offset = 0) {
  if (message.length <= PIECE_BYTES) return yield message;
  for (let from = offset, to; from < message.length; from = to) {
    to = from + PIECE_BYTES;
    // A socket cannot carry half of a surrogate pair.
    if (Number(message.codePointAt(to - 1)) > 0xffff) to += 1;
    yield `#${from}/${message.length} ${message.slice(from, to)}`;
  }
}

/** Joins the pieces from one socket. */
export class Assembly {
  text = '';

  /** Returns the message if this piece is its last. @param {string} piece */
  add(piece) {
    const [head = '', offset, length] = HEAD.exec(piece) ?? [];
    if (offset === '0') this.text = '';
    const isNext = Number(offset) === this.text.length;
    this.text += piece.slice(head.length);
    const isLast = this.text.length >= Number(length);
    // A store may have dropped the earlier pieces.
    if (!isNext || (!isLast && piece.length < PIECE_BYTES))
      throw new EtcdError(Code.Unavailable, 'kvorum: a piece of a message is missing');
    if (!isLast) return undefined;
    const message = this.text;
    this.text = '';
    return message;
  }
}
