// Runs contact-state.js for a guest, on the member's thread. While the guest is not connected, its
// member refuses all that needs the cluster, so these calls are certainly not sent.

import { OFFLINE } from '../client/copy.js';
import { REAL_TIME } from '../client/time.js';
import { CloseCode } from '../generated/constants.js';
import { ContactState } from './contact-state.js';

/** @import { ErrorKind, JoinProgress } from '../index.js' */
/** @import { Report } from './contact-state.js' */
/** @import { Host } from './host.js' */

/** @typedef {{ kind: ErrorKind | null, text: string }} Reason as in the report of a member */

/**
 * @typedef {object} Status
 * @property {'connecting' | 'catching-up' | 'connected' | 'offline'} state
 * @property {boolean} [isInDoubt] set while a connected member checks that it still is
 * @property {boolean} [isLagging] set while a member that is catching up takes calls
 * @property {JoinProgress} [progress]
 * @property {string} [cause] the error of calls while the member is not connected
 * @property {boolean} isAdmitted
 * @property {boolean} isLoaded whether the member has applied all that its files have committed
 * @property {boolean} isHopeless a start has waited long enough
 * @property {boolean} isUninvited the relay lets the member in only with an invitation
 * @property {Reason} [refusal] why the cluster refuses the member
 */

const TICK_MS = 1000;
/** So much time between two ticks shows that the device has slept, or the page was frozen. */
const SLEPT_MS = 3000;
/** Clients number their sessions from 1. */
const SESSION = 2 ** 48;

export class Contact {
  #host;
  #options;
  #emit;
  #timer;
  #machine = new ContactState();
  /**
   * The calls of clients that have no answer.
   *
   * @type {Set<number>}
   */
  #calls = new Set();
  /** What the member and the client have last been given. */
  #applied = { probe: 0, cause: '', status: '' };
  /** The host's count at the last tick. */
  #receivedBytes = 0;
  /** By the wall clock, which goes on while a device sleeps. */
  #awakeAt = Date.now();

  /**
   * @param {Host} host
   * @param {{ relay: string[], invitation?: string }} options
   * @param {(message: { type: 'contact', status: Status }) => void} emit
   */
  constructor(host, options, emit) {
    this.#host = host;
    this.#options = options;
    this.#emit = emit;
    host.onsocket = (/** @type {boolean} */ isOpen, /** @type {number} */ code) => {
      if (isOpen) this.#machine.onOpen();
      else this.#machine.onClose(code);
      this.#apply();
    };
    const tick = () => {
      this.#timer = REAL_TIME.setTimeout(tick, TICK_MS);
      this.#tick();
    };
    this.#timer = REAL_TIME.setTimeout(tick, TICK_MS);
  }

  /**
   * Handles each message of the host. Returns true for an answer to a probe, which no client gets.
   *
   * @param {any} message
   */
  takes({ type, report, session, id, code }) {
    if (type !== 'report' && session !== SESSION) {
      this.#calls.delete(id);
      return false;
    }
    if (type === 'report') this.#machine.onReport(report);
    else this.#machine.onAnswer(id, code === 0);
    this.#apply();
    return type !== 'report';
  }

  /**
   * Handles each message of a client, to keep track of its calls.
   *
   * @param {{ type: string, id?: number }} message
   */
  noteRequest({ type, id }) {
    if (type === 'ask') this.#wakeIfSlept();
    if (type === 'ask' && id) this.#calls.add(id);
    if (type === 'cancel' && id) this.#calls.delete(id);
  }

  /** Checks the connection, because the network may have changed. */
  wake() {
    const isProbed = this.#machine.wasUpToDate && this.#machine.report?.role !== 'Leader';
    this.#machine.wake();
    this.#apply();
    this.#host.wakeSockets(isProbed);
  }

  /**
   * Asks the cluster to remove this member.
   *
   * @param {{ session: number, id: number }} call
   */
  leave({ session, id }) {
    const request = JSON.stringify({ ID: `${this.#machine.report?.raft}` });
    this.#host.askAsHost(session, id, '/v3/cluster/member/remove', request);
  }

  stop() {
    REAL_TIME.clearTimeout(this.#timer);
  }

  #wakeIfSlept() {
    const hasSlept = Date.now() - this.#awakeAt > SLEPT_MS;
    this.#awakeAt = Date.now();
    if (hasSlept) this.wake();
  }

  #tick() {
    this.#wakeIfSlept();
    if (!this.#machine.report) return;
    const action = this.#machine.tick(this.#host.receivedBytes - this.#receivedBytes);
    this.#receivedBytes = this.#host.receivedBytes;
    if (action === 'replace socket') this.#host.replaceSockets();
    // The message that has ended a check may have arrived before a sleep.
    if (this.#calls.size > 0 || this.#machine.state !== 'connected') this.#host.checkSockets();
    // `open` has no timer, and checks its time limit with each status.
    if (this.#machine.state !== 'connected') this.#applied.status = '';
    this.#apply();
  }

  /** Each call of the host may bring a report or an answer, and so call this again. */
  #apply() {
    const machine = this.#machine;
    const applied = this.#applied;
    if (!machine.report) return;
    if (applied.cause !== this.#cause()) {
      applied.cause = this.#cause();
      this.#host.setOffline(applied.cause || undefined);
    }
    const status = this.#status(machine.report);
    if (applied.status !== JSON.stringify(status)) {
      applied.status = JSON.stringify(status);
      this.#emit({ type: 'contact', status });
    }
    if (machine.probe && applied.probe !== machine.probe) {
      const last = applied.probe;
      applied.probe = machine.probe;
      if (last) this.#host.cancel(SESSION, last);
      this.#host.askAsHost(SESSION, applied.probe, '/v3/auth/status', '{}');
    }
  }

  /** @param {Report} report @returns {Status} */
  #status({ raft, role, applied, commit, download }) {
    const { state, isHopeless, isTurnedAway } = this.#machine;
    const progress = download && {
      receivedBytes: Number(download.received),
      totalBytes: Number(download.total),
    };
    return {
      state: state === 'checking' ? 'connected' : state === 'lagging' ? 'catching-up' : state,
      isInDoubt: state === 'checking' || undefined,
      isLagging: state === 'lagging' || undefined,
      progress: (state === 'catching-up' && progress) || undefined,
      cause: this.#cause() || undefined,
      isAdmitted: Boolean(raft),
      isLoaded: this.#machine.wasUpToDate || Boolean(raft && applied >= commit),
      isHopeless,
      isUninvited: raft ? isTurnedAway : !this.#options.invitation,
      refusal: role.Refused,
    };
  }

  #cause() {
    const { state, socket, takesCalls } = this.#machine;
    if (takesCalls) return '';
    if (state === 'checking') return `${OFFLINE}: the leader has not answered since it woke`;
    if (state === 'catching-up') return `${OFFLINE}: it has not caught up with the leader yet`;
    const relay = this.#options.relay[0].replace(/\?.*/, '');
    if (socket.closeCode === CloseCode.Uninvited)
      return `${OFFLINE}: ${relay} admits no members, and no member has told this one of a removal; ask for a new invitation`;
    if (socket.isOpen || socket.closeCode === CloseCode.Full)
      return `${OFFLINE}: no leader answers at ${relay}; a majority of the voters must be running`;
    const origin = globalThis.location?.origin;
    const cors = origin ? `, that a server has --cors ${origin}` : '';
    return `${OFFLINE}: cannot connect to ${relay}. Check the network, that the cluster runs${cors}, and that one on Cloudflare has GUESTS set`;
  }
}
