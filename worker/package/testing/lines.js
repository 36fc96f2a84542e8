// The clients of a test cluster, each with its line.

import { Line } from './line.js';

/** @import { Platform } from './open.js' */

export class Lines {
  /**
   * The clients that have addresses of their own.
   *
   * @type {Map<string, Line>}
   */
  #named = new Map();
  /** @type {Set<Line>} */
  #all = new Set();
  #withClientUrl;

  /** @param {Platform} platform */
  constructor({ withClientUrl }) {
    this.#withClientUrl = withClientUrl;
    /** All clients at the members' own addresses. */
    this.common = this.add('at the common addresses');
  }

  /** @param {string} name */
  add(name) {
    const line = new Line(name, (list) => {
      const { urls } = line.urls.size > 0 ? line : this.common;
      return this.#withClientUrl?.(list, (member) => urls.get(member)) ?? list;
    });
    this.#all.add(line);
    return line;
  }

  /**
   * The ends of its calls and streams still reach the members.
   *
   * @param {Line} line
   */
  remove(line) {
    line.isUsed = false;
    if (!line.isCut) this.#all.delete(line);
  }

  /** @param {string} name */
  named(name) {
    const line = this.#named.get(name) ?? this.add(name);
    this.#named.set(name, line);
    return line;
  }

  withPorts() {
    return [this.common, ...this.#named.values()];
  }

  /**
   * Picks among the clients that have made a request.
   *
   * @param {number} turn
   */
  any(turn) {
    const used = [...this.#all].filter(({ isUsed }) => isUsed);
    if (used.length > 0) return used[turn % used.length];
    throw new Error('no client is connected: let one make a request first, or pass a client');
  }

  heal() {
    for (const line of this.#all) line.heal();
  }
}
