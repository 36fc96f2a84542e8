// Tracks whether a guest is connected to its cluster. A guest is a member that has joined by an
// invitation, and keeps a copy of the cluster's data.

import { abortable } from './abortable.js';
import { Code, EtcdError } from './error.js';
import { isRoutine } from './retries.js';

/** @import { GuestState, JoinProgress } from '../index.js' */
/** @import { Time } from './time.js' */
/** @import { Transport } from './transport.js' */

/**
 * @typedef {object} Contact
 * @property {GuestState} state
 * @property {JoinProgress} [progress]
 * @property {string} [user] the user of the member's invitation, or empty; missing while no member
 *   answers
 * @property {boolean} [isInDoubt] set while a connected member verifies its connection
 * @property {boolean} [isLagging] set while a member that is catching up accepts calls
 * @property {{ code: number, message: string }} [end] the error of all calls, if the member will
 *   not return by itself
 */

/** The path of the stream on which a guest emits its `Contact`. */
export const CONTACT = 'contact';
/** The prefix of the error message for a call that a guest has not sent. */
export const OFFLINE = 'kvorum: this member does not reach its cluster';
const REOPEN_MS = 250;
/** A member that moves to another tab counts as connected for this long. */
const MOVE_MS = 5000;
/**
 * The codes of a closed client, and of a deleted directory.
 *
 * @type {unknown[]}
 */
const FINAL = [Code.Aborted, Code.DataLoss];
/**
 * The contact while a tab of 0.5.0 runs the member. Such a tab has the same version of the tabs'
 * protocol as 0.6.0, but emits no states.
 *
 * @type {Contact}
 */
const OUTDATED = {
  state: 'offline',
  end: {
    code: Code.FailedPrecondition,
    message: 'kvorum: another tab runs this guest with a release before 0.6.0: reload it',
  },
};

/**
 * Calls `listener` whenever the guest's connection changes, until the signal is aborted. It gets
 * two states: `shown` stays connected while the member moves to another tab, and `actual` does not.
 *
 * @param {Pick<Transport, 'stream'>} transport
 * @param {Time} time
 * @param {AbortSignal | undefined} signal
 * @param {(shown: Contact, actual: Contact) => void} listener
 */
export function watchContact(transport, time, signal, listener) {
  /** @type {{ end(): unknown } | undefined} */
  let stream;
  /** @type {Contact} */
  let contact = { state: 'connecting' };
  /**
   * Set while the member moves.
   *
   * @type {any}
   */
  let moveTimer;
  const endMove = () => {
    time.clearTimeout(moveTimer);
    moveTimer = undefined;
  };
  const change = (/** @type {Contact} */ next) => {
    contact = next;
    if (next.state !== 'connecting' && next.state !== 'catching-up') endMove();
    listener(moveTimer ? { state: 'connected' } : contact, contact);
  };
  const hear = (/** @type {Contact} */ next) => change(next.state ? next : OUTDATED);
  const lost = (/** @type {any} */ error) => {
    const { code, message } = error;
    if (FINAL.includes(code))
      return change(contact.end ? contact : { state: 'offline', end: { code, message } });
    const hasMoved = isRoutine(error);
    if (hasMoved && contact.state === 'connected') {
      moveTimer = time.setTimeout(() => {
        endMove();
        change(contact);
      }, MOVE_MS);
    }
    // Keep the state of a removed member: without a new invitation, it will not start in the next
    // tab.
    if (!contact.end && contact.state !== 'removed')
      change({ state: hasMoved ? 'connecting' : 'offline' });
    return time.setPause(open, hasMoved ? 0 : REOPEN_MS).unref?.();
  };
  function open() {
    if (!signal?.aborted) stream = transport.stream(CONTACT, {}, { hear, lost });
  }
  signal?.addEventListener('abort', () => {
    endMove();
    stream?.end();
  });
  open();
}

/**
 * Lets the writes of an interactive guest wait while it is not connected, as reach.js does for a
 * server.
 */
export class GuestReach {
  pauseMs = 0;
  #transport;
  /** @type {Contact} */
  #contact = { state: 'connecting' };
  /** @type {Set<(value?: unknown) => void>} */
  #waiters = new Set();

  /**
   * @param {Transport} transport
   * @param {Time} time
   */
  constructor(transport, time) {
    this.#transport = transport;
    watchContact(transport, time, undefined, (_, contact) => {
      this.#contact = contact;
      if (!this.isInDoubt || contact.end) for (const wake of this.#waiters) wake();
    });
  }

  get isInDoubt() {
    const { state, isInDoubt, isLagging } = this.#contact;
    return (state !== 'connected' && !isLagging) || Boolean(isInDoubt);
  }

  recordFailure() {}

  recordWrite() {}

  /**
   * Resolves when the guest is connected, and rejects if it never will be.
   *
   * @param {AbortSignal} [signal]
   */
  async check(signal) {
    if (!this.#contact.end) await this.#wait(signal);
    const { end } = this.#contact;
    if (end) throw Object.assign(new EtcdError(end.code, end.message), { notApplied: true });
  }

  /** @param {AbortSignal} [signal] */
  #wait(signal) {
    /** @type {(value?: unknown) => void} */
    let wake;
    const woken = new Promise((resolve) => this.#waiters.add((wake = resolve)));
    this.#transport.hold(1);
    return abortable(woken, signal).finally(() => {
      this.#waiters.delete(wake);
      this.#transport.hold(-1);
    });
  }
}
