// Decides when a member opens its socket to a relay, and when it closes one that has failed. It has
// no timer: its host passes the time, and calls `tick` at `dueAt`. web/src/browser/socket.rs has
// the same limits for the web UI's own socket, but only this script adapts its timeouts to a slow
// network.
//
//              pause ends, or wake         first message         check, or wake
//   paused ───────────────────► opening ───────────────► open ─────────────────► checking
//     ▲                            │                      │ ▲─────── a message ──────┤
//     └── closed, or out of time ──┴──────────────────────┴──────────────────────────┘
//
// An open socket is `resting` from the relay's offer until the member sends or checks it.
// Keepalives are then rare: see crates/kvorum/src/transport/rest.rs. A socket that the relay has
// refused for good, or that has not begun, is `idle`.

import {
  ATTEMPT_MAX_MS,
  ATTEMPT_MIN_MS,
  CHECK_MS,
  KEEPALIVE_MS,
  LARGE_BYTES,
  LINK_REST_MS,
  SILENT_CHECKS,
  UNREAD_MS,
} from '../generated/constants.js';

const [PAUSE_MIN_MS, PAUSE_MAX_MS] = [50, 2500];
const TICK_MS = 1000;
const SILENCE_MS = SILENT_CHECKS * TICK_MS;
/** If a tick is this late, the process was suspended. */
const LATE_MS = 1000;

export class SocketState {
  /** @type {'idle' | 'paused' | 'opening' | 'open' | 'resting' | 'checking'} */
  state = 'idle';
  /** The time of the next tick. */
  dueAt = Infinity;
  #random;
  #pauseMs = PAUSE_MIN_MS;
  #attemptMs = ATTEMPT_MIN_MS;
  /**
   * How late a keepalive may be during a check. It doubles while sockets keep failing their checks.
   */
  #lateMs = CHECK_MS;
  #handshakeMs = 0;
  #beganAt = 0;
  /** When the socket received its last message, its last large message, and its last keepalive. */
  #received = nothingReceived();

  /** @param {() => number} random */
  constructor(random) {
    this.#random = random;
  }

  /**
   * Records that a connection attempt begins.
   *
   * @param {number} now
   */
  begin(now) {
    this.#beganAt = now;
    this.#received = nothingReceived();
    this.#enter('opening', now + this.#attemptMs);
  }

  /**
   * Records a received message. An empty one is a keepalive.
   *
   * @param {number} now
   * @param {number} bytes
   */
  hear(now, bytes) {
    this.#received.anyAt = now;
    if (bytes >= LARGE_BYTES) this.#received.largeAt = now;
    if (bytes === 0) this.#received.keepaliveAt = now;
    if (this.state === 'opening') {
      this.#handshakeMs = now - this.#beganAt;
      this.#attemptMs = ATTEMPT_MIN_MS;
    }
    if (this.state === 'open') this.#trustIfOld(now);
    if (this.state === 'resting') this.rest(now);
    else if (this.state !== 'open' || this.dueAt === Infinity) this.#watch(now);
  }

  /**
   * Records that the member has accepted the relay's offer to rest, so that keepalives become rare.
   *
   * @param {number} now
   */
  rest(now) {
    this.#enter('resting', now + LINK_REST_MS + SILENCE_MS);
  }

  /**
   * Records that the member sends again, after which the relay's keepalives resume.
   *
   * @param {number} now
   */
  endRest(now) {
    if (this.state !== 'resting') return;
    this.#trustIfOld(now);
    if (this.#received.anyAt > -Infinity) this.#received.anyAt = now;
    this.#watch(now);
  }

  /**
   * Records that the socket has closed, and schedules the next attempt unless it was refused.
   *
   * @param {number} now
   * @param {'lost' | 'turned away' | 'refused'} how
   */
  lose(now, how) {
    if (how === 'refused') return this.stop();
    if (how === 'lost' && this.state !== 'opening') this.#pauseMs = PAUSE_MIN_MS;
    this.#enter('paused', now + this.#pauseMs * (0.5 + this.#random()));
    this.#pauseMs = Math.min(2 * this.#pauseMs, PAUSE_MAX_MS);
  }

  stop() {
    this.#enter('idle', Infinity);
  }

  /**
   * Starts a short timeout in which an open socket must receive a message. If this ends a rest, the
   * host notifies the relay.
   *
   * @param {number} now
   * @param {boolean} isProbed whether a request has just been sent, which is answered at once
   */
  check(now, isProbed) {
    this.endRest(now);
    const { anyAt, largeAt } = this.#received;
    const isOpen = this.state === 'open' || this.state === 'checking';
    if (!isOpen || !this.#hasKeepalives || now - largeAt < SILENCE_MS / 2) return;
    const answerMs = Math.max(CHECK_MS, 2 * this.#handshakeMs);
    const overdueAt = anyAt + Math.min(KEEPALIVE_MS + Math.max(answerMs, this.#lateMs), SILENCE_MS);
    const dueAt = Math.max(
      now + UNREAD_MS,
      Math.min(overdueAt, isProbed ? now + answerMs : Infinity),
    );
    if (this.state === 'open' || dueAt < this.dueAt) this.#enter('checking', dueAt);
  }

  /**
   * Handles a possible change of network, by reconnecting sooner or checking the socket.
   *
   * @param {number} now
   * @param {boolean} isProbed
   */
  wake(now, isProbed) {
    this.#pauseMs = PAUSE_MIN_MS;
    if (this.state === 'paused') this.dueAt = now;
    else if (this.state !== 'opening') this.check(now, isProbed);
    else this.dueAt = Math.min(this.dueAt, Math.max(now, this.#beganAt + CHECK_MS));
  }

  /**
   * Handles a wake from sleep. `now` does not include the time asleep, so the times of earlier
   * messages are discarded.
   *
   * @param {number} now
   */
  resume(now) {
    this.#received.anyAt = this.#received.largeAt = -Infinity;
    this.wake(now, false);
  }

  /**
   * Returns what the host has to do. It then calls `begin` or `lose`.
   *
   * @param {number} now
   * @returns {'open' | 'close' | undefined}
   */
  tick(now) {
    if (now < this.dueAt) return undefined;
    switch (this.state) {
      case 'paused':
        return 'open';
      case 'opening':
        this.#attemptMs = Math.min(2 * this.#attemptMs, ATTEMPT_MAX_MS);
        this.#pauseMs = PAUSE_MIN_MS;
        return 'close';
      case 'checking':
        this.#lateMs = Math.min(2 * this.#lateMs, SILENCE_MS);
        return 'close';
      default:
        return this.#tickWhileOpen(now);
    }
  }

  /** @param {number} now @returns {'close' | undefined} */
  #tickWhileOpen(now) {
    // After a suspension, silence proves nothing, because messages may have arrived and still be
    // unread.
    const wasSuspended = now - this.dueAt > LATE_MS;
    if (!wasSuspended && now - this.#received.anyAt >= SILENCE_MS) return 'close';
    if (this.state === 'open') this.#watch(now);
    if (wasSuspended) this.check(now, false);
    return undefined;
  }

  /**
   * Resets the tolerance for late keepalives once a socket has stayed open for long enough.
   *
   * @param {number} now
   */
  #trustIfOld(now) {
    if (now - this.#beganAt > SILENCE_MS) this.#lateMs = CHECK_MS;
  }

  /** Whether the relay sends keepalives. If it does not, silence is no sign of a failure. */
  get #hasKeepalives() {
    return this.#received.keepaliveAt > -Infinity;
  }

  /** @param {number} now */
  #watch(now) {
    this.#enter('open', this.#hasKeepalives ? now + TICK_MS : Infinity);
  }

  /** @param {SocketState['state']} state @param {number} dueAt */
  #enter(state, dueAt) {
    this.state = state;
    this.dueAt = dueAt;
  }
}

const nothingReceived = () => ({ anyAt: -Infinity, largeAt: -Infinity, keepaliveAt: -Infinity });
