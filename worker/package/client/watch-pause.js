// Pauses the stream of a watch whose reader is busy. The member of `openStore` then keeps the history
// that the watch needs: see crates/member/node/src/retention/paused_watches.rs.

import { REAL_TIME } from './time.js';

/** @import { Stream } from './transport.js' */

/**
 * The least interval at which a pause is renewed. A renewal shows the member that the reader is
 * still consuming events.
 */
const RENEWAL_MS = 1000;

/** The advice that is added to the error of a compacted watch if the watch was paused. */
export const TOO_FAR_BEHIND =
  'the store keeps history for a busy watcher only while it has room, for 64 MiB of writes, and ' +
  'until no event is taken for five minutes. Read the keys again and watch from that revision, or ' +
  'open the store with a longer `history`';

export class WatchPause {
  #stream;
  /**
   * When the pause was last sent to the member. Undefined while the stream is not paused.
   *
   * @type {number | undefined}
   */
  #renewedAt;

  /** @param {Stream} stream */
  constructor(stream) {
    this.#stream = stream;
  }

  /** Pauses the stream. Returns false if the transport cannot pause. */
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
