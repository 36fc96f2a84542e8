// Pauses the stream of a watch whose reader is busy. The member of `openStore` then keeps the history
// that the watch needs: see crates/member/node/src/maintenance/paused_watches.rs.

import { REAL_TIME } from './time.js';

/** The member is told at most this often that the reader still takes events. */
const RENEWAL_MS = 1000;

/** What the error of a compacted watch adds if it has been paused. */
export const TOO_FAR_BEHIND =
  'the store keeps history for a busy watcher only while it has room, for 64 MiB of writes, and ' +
  'until no event is taken for five minutes. Read the keys again and watch from that revision, or ' +
  'open the store with a longer `history`';

export class WatchPause {
  #stream;
  /** @type {number | undefined} When the member was last told to pause; unset while the stream runs. */
  #renewedAt;

  /** @param {import('./transport.js').Stream} stream */
  constructor(stream) {
    this.#stream = stream;
  }

  /** Returns false if the transport cannot pause. */
  begin() {
    return this.#renewedAt !== undefined || this.#renew();
  }

  noteEventTaken() {
    if (this.#renewedAt !== undefined && REAL_TIME.now() - this.#renewedAt >= RENEWAL_MS)
      this.#renew();
  }

  end() {
    if (this.#renewedAt !== undefined) this.#stream.pause?.(false);
    this.#renewedAt = undefined;
  }

  #renew() {
    if (!this.#stream.pause || this.#stream.pause(true) === false) return false;
    this.#renewedAt = REAL_TIME.now();
    return true;
  }
}
