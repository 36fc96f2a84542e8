// Decides when the sockets of multiplexer.js send their buffered output. A message costs far more than
// an event in it, so under load events are batched into fewer messages.

import { sleep } from '../../client/pauses.js';
import { REAL_TIME } from '../../client/time.js';

/** @import { EventLoop } from '../object/event-loop.js' */
/** @import { Resident } from './memory.js' */

/** @typedef {{ flush(): void }} Multiplexer */

/** The rate of messages with events, for all sockets together, above which events are batched. */
const MESSAGES_PER_MS = 5;
const PAUSE_MAX_MS = 50;

export class Flushes {
  #loop;
  #resident;
  /** @type {Set<Multiplexer>} */
  #withAnswers = new Set();
  /** @type {Set<Multiplexer>} */
  #withEvents = new Set();
  #eventsDueAt = 0;

  /**
   * @param {EventLoop} loop
   * @param {Pick<Resident, 'hold'>} resident
   */
  constructor(loop, resident) {
    this.#loop = loop;
    this.#resident = resident;
  }

  /**
   * Flushes a multiplexer after the requests that are already waiting have run.
   *
   * @param {Multiplexer} multiplexer
   */
  soon(multiplexer) {
    this.#plan(this.#withAnswers, multiplexer);
  }

  /**
   * Flushes a multiplexer with the next broadcast.
   *
   * @param {Multiplexer} multiplexer
   */
  paced(multiplexer) {
    this.#plan(this.#withEvents, multiplexer);
  }

  /** @param {Set<Multiplexer>} planned @param {Multiplexer} multiplexer */
  #plan(planned, multiplexer) {
    const isPlanned = planned.size > 0;
    planned.add(multiplexer);
    if (isPlanned) return;
    const isPaced = planned === this.#withEvents;
    const ms = isPaced ? Math.min(this.#eventsDueAt - Date.now(), PAUSE_MAX_MS) : 0;
    this.#resident.hold(async () => {
      await (ms > 0 ? sleep(ms, REAL_TIME) : this.#loop.nextStep());
      const multiplexers = [...planned];
      planned.clear();
      if (isPaced)
        this.#eventsDueAt = Date.now() + Math.floor(multiplexers.length / MESSAGES_PER_MS);
      for (const one of multiplexers) one.flush();
    });
  }
}
