// Leaves a store's member time for its purges. Flushes have priority over them, so under steady writes
// compacted history would stay in the file until the store is full.

import { nextEvent } from '../object/events.js';

/** The size of the writes between two waits, and what each counts beside its request. */
const [BACKLOG_BYTES, WRITE_BYTES] = [512 * 1024, 1024];
/** A wait ends after so many jobs or events. Two jobs may be flushes, and a purge frees up to 2 MiB. */
const [JOBS, EVENTS] = [4, 32];

export class Backpressure {
  #running;
  #bytes = 0;

  /** @param {import('./running.js').Running} running */
  constructor(running) {
    this.#running = running;
  }

  /** Counts a write. Returns whether it has to `wait`. @param {string} request */
  add(request) {
    this.#bytes += request.length + WRITE_BYTES;
    return this.#bytes > BACKLOG_BYTES;
  }

  /** Waits for a few jobs, if the member has long work and can go on with it. */
  async wait() {
    const running = this.#running;
    const enough = (running.work()?.finishedJobs ?? 0) + JOBS;
    this.#bytes = 0;
    for (let events = 0; events < EVENTS; events += 1) {
      const work = running.work();
      if (!work?.isBusy || work.finishedJobs >= enough || running.steps.isIdle) return;
      await nextEvent();
    }
  }
}
