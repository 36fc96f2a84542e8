// The clients of one boot of a member. Their requests and the member's replies pass through the rules.
//
//   call, stream ──► Cluster (sessions) ──► rules ──► Host

import { Code, EtcdError } from '../client/error.js';
import { holdProcess } from '../client/time.js';
import { Cluster } from '../host/cluster.js';

/** @import { Host } from '../host/host.js' */
/** @import { Message } from '../host/messages.js' */
/** @import { Shared } from './member.js' */

export class Interceptor {
  #index;
  #host;
  #shared;
  /** @type {{ post(message: Message): void, onmessage?(message: Message): void }} */
  #port = { post: (message) => this.#enter((now) => this.#take(now, message)) };
  /**
   * What waits until the member is awake, or for its turn.
   *
   * @type {Array<(now: number) => void>}
   */
  #inputs = [];
  #isBusy = false;
  #isFrozen = false;
  #hasEnded = false;
  /** @type {{ at: number | undefined, timer?: unknown }} */
  #alarm = { at: undefined };
  /**
   * The streams that require a leader.
   *
   * @type {Set<(error: Error) => void>}
   */
  #needLeader = new Set();

  /**
   * @param {number} index of the member
   * @param {Host} host
   * @param {Shared} shared
   */
  constructor(index, host, shared) {
    this.#index = index;
    this.#host = host;
    this.#shared = shared;
    this.sessions = new Cluster({ hold: holdProcess }, [this.#port]);
  }

  /**
   * Takes a `ServerMessage` of the member.
   *
   * @param {number} session
   * @param {Uint8Array} body
   */
  reply(session, body) {
    this.#enter((now) => this.#shared.rules.reply(now, this.#index, session, body));
  }

  /** Carries out the actions that the rules have for this member after an event elsewhere. */
  flush() {
    this.#enter(() => {});
  }

  /** @param {boolean} isFrozen */
  freeze(isFrozen) {
    this.#isFrozen = isFrozen;
    this.flush();
  }

  /**
   * Calls `refuse` when a call or a stream that requires a leader has to end. Returns the function that
   * forgets it.
   *
   * @param {boolean} isStream
   * @param {(error: Error) => void} refuse
   */
  requireLeader(isStream, refuse) {
    const { clock, rules } = this.#shared;
    if (rules.lacksLeader(clock.now(), this.#index, isStream)) refuse(noLeader());
    else if (isStream) this.#needLeader.add(refuse);
    return () => void this.#needLeader.delete(refuse);
  }

  end() {
    this.#hasEnded = true;
    this.#shared.clock.clearTimeout(this.#alarm.timer);
    this.sessions.disconnect();
  }

  /** @param {(now: number) => void} input */
  #enter(input) {
    const { clock, rules } = this.#shared;
    this.#inputs.push(input);
    if (this.#isBusy) return;
    this.#isBusy = true;
    try {
      while (!this.#isFrozen && !this.#hasEnded && this.#inputs.length > 0) {
        this.#inputs.shift()?.(clock.now());
        for (const output of rules.outputs(clock.now(), this.#index)) this.#give(output);
      }
    } finally {
      this.#isBusy = false;
    }
    if (!this.#hasEnded) this.#setAlarm();
  }

  /** @param {number} now @param {Message} message */
  #take(now, { type, session, id, path, request, token, isHeld }) {
    const [{ rules }, index] = [this.#shared, this.#index];
    if (type === 'cancel') rules.cancel(index, session, id);
    else if (type === 'hold') rules.hold(now, index, session, isHeld);
    else if (type === 'end') rules.end(now, index, session);
    else {
      const ask = typeof request === 'string' ? 'ask' : 'askBytes';
      rules[ask](now, index, Float64Array.of(session, id), path, request, token);
    }
  }

  /** @param {Message} output */
  #give(output) {
    if (output.type === 'send') this.#host.client(output.session, output.body);
    else if (output.type === 'answer') this.#port.onmessage?.(output);
    else if (output.type === 'answered') this.#shared.answered();
    else for (const refuse of this.#needLeader) refuse(noLeader());
  }

  #setAlarm() {
    const { clock, rules } = this.#shared;
    const at = rules.wakeAt(this.#index);
    if (at === this.#alarm.at) return;
    clock.clearTimeout(this.#alarm.timer);
    const wake = () => {
      this.#alarm = { at: undefined };
      this.flush();
    };
    const timer = at === undefined ? at : clock.setTimeout(wake, Math.max(0, at - clock.now()));
    this.#alarm = { at, timer };
  }
}

const noLeader = () => new EtcdError(Code.Unavailable, 'etcdserver: no leader');
