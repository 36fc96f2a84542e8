// Decides when the sockets of channel.js send their buffered output. A message costs far more than
// an event in it, so under load events are batched into fewer messages.

import { sleep } from '../../client/pauses.js';
import { REAL_TIME } from '../../client/time.js';

/** @typedef {{ flush(): void }} Channel */

/** The rate of messages with events, for all sockets together, above which events are batched. */
const MESSAGES_PER_MS = 5;
const PAUSE_MAX_MS = 50;

export class Flushes {
  #loop;
  #resident;
  /** @type {Set<Channel>} */
  #withAnswers = new Set();
  /** @type {Set<Channel>} */
  #withEvents = new Set();
  #eventsDueAt = 0;

  /**
   * @param {import('../object/event-loop.js').EventLoop} loop
   * @param {Pick<import('./memory.js').Resident, 'hold'>} resident
   */
  constructor(loop, resident) {
    this.#loop = loop;
    this.#resident = resident;
  }

  /**
   * Flushes a channel after the requests that are already waiting have run.
   *
   * @param {Channel} channel
   */
  soon(channel) {
    this.#plan(this.#withAnswers, channel);
  }

  /**
   * Flushes a channel with the next broadcast.
   *
   * @param {Channel} channel
   */
  paced(channel) {
    this.#plan(this.#withEvents, channel);
  }

  /** @param {Set<Channel>} planned @param {Channel} channel */
  #plan(planned, channel) {
    const isPlanned = planned.size > 0;
    planned.add(channel);
    if (isPlanned) return;
    const isPaced = planned === this.#withEvents;
    const ms = isPaced ? Math.min(this.#eventsDueAt - Date.now(), PAUSE_MAX_MS) : 0;
    this.#resident.hold(async () => {
      await (ms > 0 ? sleep(ms, REAL_TIME) : this.#loop.nextStep());
      const channels = [...planned];
      planned.clear();
      if (isPaced) this.#eventsDueAt = Date.now() + Math.floor(channels.length / MESSAGES_PER_MS);
      for (const one of channels) one.flush();
    });
  }
}
