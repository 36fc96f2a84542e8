// Tells whether a guest reaches its cluster, and if not, why. It runs on the member's thread, and
// counts ticks instead of time, because a page may be frozen.

import { OFFLINE } from '../client/copy.js';
import { REAL_TIME } from '../client/time.js';
import { CloseCode } from '../generated/constants.js';

/**
 * @typedef {object} Status
 * @property {boolean} isConnected a quorum has confirmed that the member is up to date
 * @property {boolean} mayOpenCopy waiting for the cluster is no longer worth it
 * @property {boolean} isHopeless a start has waited long enough
 * @property {boolean} isUninvited the relay lets the member in only with an invitation
 * @property {string} [cause] why the cluster is out of reach
 * @property {string} [refusal] why the cluster refuses the member
 *
 * @typedef {object} Report
 * @property {string} name
 * @property {any} role
 * @property {string | null} leader
 * @property {bigint | null} raft
 * @property {bigint} applied
 * @property {bigint} commit
 * @property {{ name: string, link: string }[]} peers
 * @property {string[]} observers
 */

const TICK_MS = 1000;
/** An election, or a new socket with its handshakes, takes fewer ticks. */
const GRACE_TICKS = 5;
/** A start fails after so many ticks without a socket, … */
const NO_SOCKET_TICKS = 8;
/** … or without a frame. Those who join together have to wait for each other. */
const SILENT_TICKS = 10;
/** Clients number their sessions from 1. */
const SESSION = 2 ** 48;

export class Contact {
  #host;
  #options;
  #tell;
  #timer;
  /** @type {Report | undefined} */
  #report;
  #hasSocket = false;
  /** @type {number | undefined} */
  #closeCode;
  #hasEverConnected = false;
  #isConnected = false;
  /** The leader and the connected voters. After each change, a linearizable read is the *probe*. */
  #view = '';
  /** @type {string | undefined} The view of the probe in flight. */
  #probing;
  /** @type {string | undefined} The view of the last probe that has ended. */
  #probed;
  #ticks = { all: 0, noSocket: 0, noLeader: 0, silent: 0 };
  /** @type {string | undefined} */
  #offline;
  #told = '';
  #frames = 0;

  /**
   * @param {import('./host.js').Host} host
   * @param {{ relay: string[], invitation?: string, offline?: boolean }} options
   * @param {(message: { type: 'contact', status: Status }) => void} tell
   */
  constructor(host, options, tell) {
    this.#host = host;
    this.#options = options;
    this.#tell = tell;
    host.onsocket = (/** @type {boolean} */ isOpen, /** @type {number} */ code) => {
      this.#hasSocket = isOpen;
      if (!isOpen) this.#closeCode = code;
      this.#update();
    };
    const tick = () => {
      this.#timer = REAL_TIME.setTimeout(tick, TICK_MS);
      this.#tick();
    };
    this.#timer = REAL_TIME.setTimeout(tick, TICK_MS);
  }

  /** Sees each message of the host, and returns true for those that are its own. @param {any} message */
  takes({ type, report, session, code }) {
    if (type === 'report') this.#report = report;
    else if (session !== SESSION) return false;
    else [this.#isConnected, this.#probed, this.#probing] = [code === 0, this.#probing, undefined];
    this.#update();
    return type !== 'report';
  }

  /** Asks the cluster to remove this member. @param {{ session: number, id: number }} call */
  leave({ session, id }) {
    const request = JSON.stringify({ ID: `${this.#report?.raft}` });
    this.#host.askAsHost(session, id, '/v3/cluster/member/remove', request);
  }

  stop() {
    REAL_TIME.clearTimeout(this.#timer);
  }

  #tick() {
    if (!this.#report) return;
    const { all, noSocket, noLeader } = this.#ticks;
    const silent = this.#frames === this.#host.frames ? this.#ticks.silent + 1 : 0;
    this.#ticks = { all: all + 1, noSocket: noSocket + 1, noLeader: noLeader + 1, silent };
    this.#frames = this.#host.frames;
    this.#told = '';
    this.#update(!this.#isConnected);
  }

  #update(probesAgain = false) {
    if (!this.#report) return;
    const { name, role, leader, raft, peers, observers, applied, commit } = this.#report;
    const voters = [...peers, { name, link: 'Up' }].filter((it) => !observers.includes(it.name));
    const missing = voters.filter(({ link }) => link !== 'Up').map((voter) => voter.name);
    const seesLeader = leader === name || (this.#hasSocket && leader && !missing.includes(leader));
    // A probe fails at once until the member has applied its own admission.
    const isDue = !this.#isConnected && !this.#hasEverConnected && applied;
    this.#view = seesLeader ? `${leader} ${missing} ${isDue}` : '';
    if (!seesLeader) [this.#isConnected, this.#probed] = [false, undefined];
    else if (!this.#probing && (probesAgain || this.#probed !== this.#view)) {
      this.#probing = this.#view;
      this.#host.askAsHost(SESSION, 1, '/v3/auth/status', '{}');
    }
    this.#hasEverConnected ||= this.#isConnected;
    // A member without a vote keeps a leader that has lost its quorum.
    const lacksQuorum = !this.#isConnected && 2 * missing.length >= voters.length;
    const isReached = seesLeader && !(this.#hasEverConnected && lacksQuorum);
    if (isReached) [this.#ticks.noLeader, this.#closeCode] = [0, undefined];
    const isTurnedAway = this.#closeCode === CloseCode.Uninvited;
    if (isReached || (this.#hasSocket && !isTurnedAway)) this.#ticks.noSocket = 0;
    const { all, noSocket, noLeader } = this.#ticks;
    const hasFailedAtOnce = !this.#hasEverConnected && this.#closeCode && !isTurnedAway;
    const cause = noLeader >= GRACE_TICKS || hasFailedAtOnce ? this.#cause() : undefined;
    if (this.#options.offline && cause !== this.#offline) {
      this.#offline = cause;
      this.#host.setOffline(cause);
    }
    const status = {
      isConnected: this.#isConnected,
      mayOpenCopy: Boolean(raft && applied >= commit && (cause || all >= GRACE_TICKS)),
      isHopeless:
        noSocket >= NO_SOCKET_TICKS || Math.min(noLeader, this.#ticks.silent) >= SILENT_TICKS,
      isUninvited: raft ? isTurnedAway && noLeader >= 3 : !this.#options.invitation,
      cause,
      refusal: role.Refused,
    };
    const text = JSON.stringify(status);
    if (text !== this.#told) this.#tell({ type: 'contact', status });
    this.#told = text;
  }

  #cause() {
    const relay = this.#options.relay[0].replace(/\?.*/, '');
    if (this.#closeCode === CloseCode.Uninvited)
      return `${OFFLINE}: ${relay} admits no members, so this one was probably removed; ask for a new invitation`;
    if (this.#hasSocket || this.#closeCode === CloseCode.Full)
      return `${OFFLINE}: no leader answers at ${relay}; a majority of the voters must be running`;
    const origin = globalThis.location?.origin;
    const cors = origin ? `, that a server has --cors ${origin}` : '';
    return `${OFFLINE}: cannot connect to ${relay}. Check the network, that the cluster runs${cors}, and that one on Cloudflare has GUESTS set`;
  }
}
