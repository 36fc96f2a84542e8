// The links between the members of a test, and their faults. These outlive the boots of members.

import { Channel } from '../host/channel.js';

/** @typedef {import('./member.js').Member} Member */

export class Network {
  #clock;
  /** @type {Array<{ ends: [Member, Member], channel?: Channel }>} */
  #links;
  /** @type {Member[][]} One side of each split. */
  #sides = [];
  /** @type {Map<Member | undefined, number>} The delay on the links of a member, or on all links. */
  #delays = new Map();
  /** @type {Member | undefined} */
  silent;

  /**
   * @param {Member[]} members
   * @param {import('../client/time.js').MemberClock} clock
   */
  constructor(members, clock) {
    this.#clock = clock;
    this.#links = members.flatMap((one, place) =>
      members.slice(place + 1).map((other) => ({ ends: [one, other] })),
    );
  }

  /**
   * Connects a member that has just started to all that run.
   *
   * @param {Member} member
   */
  connect(member) {
    for (const link of this.#links) {
      const [one, other] = link.ends;
      if (!link.ends.includes(member) || !one.boot || !other.boot) continue;
      link.channel = new Channel(this.#clock);
      link.channel.delayMs = this.delayMs(one, other);
      one.boot.host.addPeer(link.channel.port1, other.name);
      other.boot.host.addPeer(link.channel.port2, one.name);
    }
  }

  /**
   * Cuts the links between these members and all others.
   *
   * @param {Member[]} side
   */
  split(side) {
    this.#sides.push(side);
    this.#update();
  }

  /**
   * @param {number} delayMs
   * @param {Member} [member] by default all links are meant
   */
  slow(delayMs, member) {
    this.#delays.set(member, delayMs);
    this.#update();
  }

  /**
   * Cuts the links of a leader that crashes, because etcd's members do not notice that by its links.
   *
   * @param {Member | undefined} member none ends this
   */
  silence(member) {
    this.silent = member;
    this.#update();
  }

  heal() {
    this.#sides = [];
    this.#delays.clear();
    this.#update();
  }

  /**
   * The time that a frame takes between two members; infinite if their link is cut.
   *
   * @param {Member} one
   * @param {Member} other
   */
  delayMs(one, other) {
    if (one === other) return 0;
    if (one === this.silent || other === this.silent) return Infinity;
    if (this.#sides.some((side) => side.includes(one) !== side.includes(other))) return Infinity;
    return Math.max(...[undefined, one, other].map((member) => this.#delays.get(member) ?? 0));
  }

  /** The delay of the slowest link that is not cut. */
  longestDelayMs() {
    return Math.max(0, ...this.#delays.values());
  }

  #update() {
    for (const { ends, channel } of this.#links)
      if (channel) channel.delayMs = this.delayMs(...ends);
  }
}
