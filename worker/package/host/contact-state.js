// Whether a guest reaches its cluster. It has no timer, and counts ticks instead of time, because a
// page may be frozen. It needs no heartbeats: socket-state.js notices silence, and a linearizable read,
// the *probe*, shows that the member is up to date.
//
//               sees the leader                  the probe is answered
//   connecting ────────────────► catching-up ◄────────────────────────────► connected
//     │ ▲ ▲                        ▲   │       it fails, or the member lags      │
//     │ │ └─ no leader, or no quorum ──┴─────────────────────────────────────────┘
//     │ └─ wake                    │
//     ▼    │                       │
//   offline ─── sees the leader ───┘
//
// A member is offline after a grace without a leader. One that wakes while it is connected is `checking`
// until a new probe has ended, so that no write goes into a dead socket.
//
// The answer to a probe queues behind the data that is on its way. So a probe also measures the lag, and
// one begins whenever much data arrives. After a late answer the member is `lagging`: it is not up to date,
// but its calls go out, or a steady flow of data would hold up its writes and end its leases.

import { CloseCode } from '../generated/constants.js';

/**
 * @typedef {object} Report
 * @property {string} name
 * @property {any} role
 * @property {string | null} leader
 * @property {bigint | null} raft
 * @property {bigint} applied
 * @property {bigint} commit
 * @property {{ name: string, link: string }[]} peers
 * @property {string[]} observers
 * @property {{ received: bigint, total: bigint } | null} [download]
 *
 * @typedef {{ isOpen: boolean, closeCode?: number }} Socket the code is that of the last close of an outage
 */

/** An election, or a new socket with its handshakes, takes fewer ticks. */
const GRACE_TICKS = 5;
/** A relay that has not applied a member's admission turns it away for fewer ticks. */
const UNINVITED_TICKS = 3;
/** A connected member that lacks data for so many ticks is catching up. */
const BEHIND_TICKS = 2;
/** A connected member begins a probe after a tick with so many bytes. Heartbeats have fewer. */
const BUSY_BYTES = 4096;
/** A member lags if its probe has no answer for so many ticks. */
const LATE_TICKS = 3;
/** A late answer behind so many bytes is outdated: more data may have queued up meanwhile. */
const BACKLOG_BYTES = 32 * 1024;
/**
 * A socket is replaced after so many ticks without a leader. The number doubles within these
 * bounds.
 */
const [FIRST_TIMEOUT_TICKS, LAST_TIMEOUT_TICKS] = [15, 60];
/** A start fails after so many ticks without a socket, … */
const NO_SOCKET_TICKS = 8;
/** … or without a frame. Those who join together have to wait for each other. */
const SILENT_TICKS = 10;

export class ContactState {
  /** @type {'connecting' | 'catching-up' | 'lagging' | 'connected' | 'checking' | 'offline'} */
  state = 'connecting';
  /** @type {Socket} */
  socket = { isOpen: false };
  /** @type {Report | undefined} */
  report;
  /**
   * The number of the probe that has to be in flight.
   *
   * @type {number | undefined}
   */
  probe;
  #probes = 0;
  /** The ticks since the last probe began, and the bytes that have arrived in them. */
  #probeWait = { ticks: 0, bytes: 0 };
  /** The leader and the missing voters when the last probe began. Each change needs a new one. */
  #probedView = '';
  #hasBeenConnected = false;
  /** The ticks in a row for which each condition has held. */
  #ticks = { unreached: 0, noSocket: 0, silent: 0, behind: 0, leaderless: 0 };
  #timeoutTicks = FIRST_TIMEOUT_TICKS;

  get wasUpToDate() {
    return this.takesCalls || this.state === 'checking';
  }

  get takesCalls() {
    return this.state === 'connected' || this.state === 'lagging';
  }

  /** Whether a start has waited long enough. */
  get isHopeless() {
    const { noSocket, unreached, silent } = this.#ticks;
    return noSocket >= NO_SOCKET_TICKS || Math.min(unreached, silent) >= SILENT_TICKS;
  }

  /** Whether the relay lets this member in only with an invitation. */
  get isTurnedAway() {
    const isUninvited = this.socket.closeCode === CloseCode.Uninvited;
    return isUninvited && this.#ticks.unreached >= UNINVITED_TICKS;
  }

  /** @param {Report} report */
  onReport(report) {
    this.report = report;
    if (!report.download) this.#ticks.behind = 0;
    this.#update();
  }

  onOpen() {
    this.socket = { ...this.socket, isOpen: true };
    this.#update();
  }

  /** @param {number} closeCode */
  onClose(closeCode) {
    this.socket = { isOpen: false, closeCode };
    this.#update();
  }

  /** @param {number} probe @param {boolean} hasSucceeded */
  onAnswer(probe, hasSucceeded) {
    if (probe !== this.probe) return;
    this.probe = undefined;
    if (hasSucceeded) {
      const isOutdated = this.#isProbeLate && this.#probeWait.bytes >= BACKLOG_BYTES;
      this.state = isOutdated ? 'lagging' : 'connected';
      this.#hasBeenConnected = true;
      this.#ticks.behind = 0;
      if (isOutdated) this.#beginProbe();
    } else if (this.wasUpToDate) {
      this.state = 'catching-up';
    }
    this.#update();
  }

  /** Handles a sign that the network may have changed, such as a wake from sleep. */
  wake() {
    if (this.state === 'offline' && !this.isTurnedAway) {
      this.state = 'connecting';
      this.#ticks.unreached = 0;
    }
    if (!this.wasUpToDate) return;
    this.state = this.state === 'lagging' ? 'catching-up' : 'checking';
    this.#beginProbe();
  }

  /**
   * Returns what the host has to do.
   *
   * @param {number} bytes those of the frames that have arrived since the last tick
   * @returns {'replace socket' | undefined}
   */
  tick(bytes) {
    const { unreached, noSocket, silent, behind, leaderless } = this.#ticks;
    const isFedByLeader = bytes >= BUSY_BYTES && this.#survey().seesLeader;
    this.#ticks = {
      unreached: unreached + 1,
      noSocket: noSocket + 1,
      silent: bytes > 0 ? 0 : silent + 1,
      behind: this.report?.download ? behind + 1 : 0,
      leaderless: this.socket.isOpen && !isFedByLeader ? leaderless + 1 : 0,
    };
    this.#measureLag(bytes);
    if (this.takesCalls && this.#ticks.behind >= BEHIND_TICKS) this.state = 'catching-up';
    if (this.state !== 'connected' && !this.probe) this.#probedView = '';
    this.#update();
    if (this.#ticks.leaderless < this.#timeoutTicks) return undefined;
    this.#ticks.leaderless = 0;
    this.#timeoutTicks = Math.min(2 * this.#timeoutTicks, LAST_TIMEOUT_TICKS);
    return 'replace socket';
  }

  get #isProbeLate() {
    return this.#probeWait.ticks >= LATE_TICKS;
  }

  /** @param {number} bytes */
  #measureLag(bytes) {
    if (this.probe) {
      this.#probeWait.ticks += 1;
      this.#probeWait.bytes += bytes;
      const seemsUpToDate = this.state === 'connected' || this.state === 'checking';
      if (seemsUpToDate && this.#isProbeLate) this.state = 'catching-up';
    } else if (this.state === 'connected' && bytes >= BUSY_BYTES) {
      this.#beginProbe();
    }
  }

  #update() {
    const { seesLeader, seesQuorum, view } = this.#survey();
    // A member without a vote keeps a leader that has lost its quorum. At a start, links are still missing.
    const mayHaveQuorum = seesQuorum || this.wasUpToDate || !this.#hasBeenConnected;
    if (seesLeader && mayHaveQuorum) this.#reach();
    else this.#lose();
    const { isOpen, closeCode } = this.socket;
    if (isOpen && closeCode !== CloseCode.Uninvited) this.#ticks.noSocket = 0;
    if (!seesLeader) {
      this.probe = undefined;
      this.#probedView = '';
    } else if (!this.probe && view !== this.#probedView) {
      this.#beginProbe();
    }
  }

  #reach() {
    if (!this.wasUpToDate) this.state = 'catching-up';
    this.socket = { isOpen: this.socket.isOpen };
    this.#ticks.unreached = this.#ticks.noSocket = this.#ticks.leaderless = 0;
    this.#timeoutTicks = FIRST_TIMEOUT_TICKS;
  }

  #lose() {
    if (this.state !== 'offline') this.state = 'connecting';
    if (this.#ticks.unreached >= GRACE_TICKS) this.state = 'offline';
  }

  #beginProbe() {
    this.probe = ++this.#probes;
    this.#probeWait = { ticks: 0, bytes: 0 };
    this.#probedView = this.#survey().view;
  }

  #survey() {
    if (!this.report) return { seesLeader: false, seesQuorum: false, view: '' };
    const { name, leader, peers, observers, applied } = this.report;
    const voters = [...peers, { name, link: 'Up' }].filter((it) => !observers.includes(it.name));
    const missing = voters.filter(({ link }) => link !== 'Up').map((voter) => voter.name);
    const isLinked = this.socket.isOpen && Boolean(leader) && !missing.includes(leader ?? '');
    // A probe fails at once until the member has applied its own admission.
    const progress = this.#hasBeenConnected ? '' : applied;
    return {
      seesLeader: leader === name || isLinked,
      seesQuorum: 2 * missing.length < voters.length,
      view: `${leader} ${missing} ${progress}`,
    };
  }
}
