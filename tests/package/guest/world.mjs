// Simulated time, and a network to a cluster that sends keepalives but no heartbeats. The globals of
// this process are replaced, so the package's own sockets and timers run in it.

import { setImmediate } from 'node:timers/promises';

import { useTimers } from '../../../worker/package/client/time.js';
import {
  CloseCode,
  KEEPALIVE_MS,
  LINK_REST_MS,
  REST_OFFER,
} from '../../../worker/package/generated/constants.js';

/** The first byte of a frame. The second is the number of a request. */
export const [HELLO, REQUEST, DATA, GONE] = [1, 2, 3, 4];
/** The round trips from an open socket to a link with the leader. */
const HANDSHAKE_TRIPS = 4;

export class World {
  now = 0;
  /** The time that the device has slept, which only its wall clock counts. */
  sleptMs = 0;
  /** `good`; `silent`, which loses all that it has or is given; or `cut`, which refuses. */
  line = 'good';
  tripMs = 50;
  isClusterUp = true;
  /** Members with a lower number are removed. */
  firstMember = 0;
  sockets = new Set();
  attempts = 0;
  /** The messages on all sockets, in both directions. */
  messages = 0;
  #timers = new Set();

  /** With `offersRest`, the relay is one of this release. */
  constructor(seed, offersRest) {
    this.offersRest = offersRest;
    let state = seed * 2654435761 + 1;
    this.random = () => (state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32;
    const setTimeout = (then, ms = 0) => this.after(ms, then);
    const clearTimeout = (timer) => this.#timers.delete(timer);
    const now = () => this.now;
    useTimers({ now, setTimeout, clearTimeout });
    Object.assign(globalThis, { setTimeout, clearTimeout, WebSocket: socketsOf(this) });
    Math.random = this.random;
    performance.now = now;
    Date.now = () => this.now + this.sleptMs;
    const defaultView = new EventTarget();
    globalThis.document = Object.assign(new EventTarget(), {
      defaultView,
      visibilityState: 'visible',
    });
  }

  between = (least, most) => least + (most - least) * this.random();

  after(ms, then) {
    const timer = { at: this.now + ms, then };
    this.#timers.add(timer);
    return timer;
  }

  /** Lets this time pass, or less if the condition holds. Returns whether it does. */
  async run(ms, condition = () => false) {
    const end = this.now + ms;
    for (await setImmediate(); !condition(); await setImmediate()) {
      const timer = [...this.#timers].reduce((first, it) => (it.at < first.at ? it : first), {
        at: Infinity,
      });
      this.now = Math.max(this.now, Math.min(timer.at, end));
      if (timer.at > end) return false;
      this.#timers.delete(timer);
      timer.then();
    }
    return true;
  }

  setLine(line) {
    this.line = line;
    for (const socket of this.sockets) {
      if (line === 'silent') socket.isDead = true;
      if (line === 'cut') socket.end(1006);
    }
  }
}

const socketsOf = (world) =>
  class {
    static CONNECTING = 0;
    static OPEN = 1;
    readyState = 0;
    bufferedAmount = 0;
    isDead = world.line === 'silent';
    /** The time until which a download fills the line. */
    #busyUntil = 0;
    #isResting = false;
    #reachesLeader = true;
    /** The relay's intervals since the member's last message. */
    #silence = 0;

    constructor() {
      world.attempts += 1;
      world.sockets.add(this);
      this.#later(2 * world.tripMs, () => {
        if (world.line === 'cut' || !world.isClusterUp) return this.end(1006);
        this.readyState = 1;
        this.onopen();
        return this.#keepAlive();
      });
    }

    send(message) {
      world.messages += 1;
      this.#later(world.tripMs / 2, () => {
        this.#isResting = message === REST_OFFER;
        this.#silence = 0;
      });
      if (typeof message === 'string' || !this.#reachesLeader) return;
      const [kind, number] = message;
      if (kind === HELLO && number < world.firstMember)
        this.#later(world.tripMs, () => this.end(CloseCode.Uninvited));
      else this.#deliver((kind === HELLO ? HANDSHAKE_TRIPS : 1) * world.tripMs, [kind, number]);
    }

    /** Sends messages of 64 KiB, each of which takes this time. */
    download(count, ms) {
      for (let left = count; left > 0; left -= 1) {
        this.#busyUntil = Math.max(this.#busyUntil, world.now) + ms;
        this.#deliver(0, new Uint8Array(64 * 1024).fill(DATA));
      }
    }

    /** Cuts the relay off from the leader. Its keepalives go on. */
    loseLeader() {
      this.#reachesLeader = false;
      this.#deliver(0, [GONE]);
    }

    close() {
      this.isDead = true;
      world.sockets.delete(this);
    }

    end(code) {
      this.close();
      this.onclose({ code });
    }

    #keepAlive() {
      this.#silence += 1;
      if (!this.#isResting)
        this.#deliver(0, world.offersRest && this.#silence > 2 ? REST_OFFER : '');
      else if (this.#silence === LINK_REST_MS / KEEPALIVE_MS) this.#deliver(0, REST_OFFER);
      this.#later(KEEPALIVE_MS, () => this.#keepAlive());
    }

    #deliver(ms, message) {
      world.messages += 1;
      const data = typeof message === 'string' ? message : Uint8Array.from(message).buffer;
      this.#later(Math.max(ms, this.#busyUntil - world.now), () => this.onmessage({ data }));
    }

    #later(ms, then) {
      world.after(ms, () => this.isDead || then());
    }
  };
