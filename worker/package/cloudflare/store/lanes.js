// Orders the writes of a Worker's client. They wait here and not in the Worker, because a Worker
// may use one client for several requests, and one request cannot await a call of another.
//
// Writes in the same lane (client/session.js) stay in order without waiting. A write in a different
// lane waits for all earlier ones.

export class Lanes {
  /**
   * The last write of each client.
   *
   * @type {Map<string, { lane: string, start?: Promise<unknown>, end?: Promise<unknown> }>}
   */
  #last = new Map();

  /**
   * @template T
   * @param {{ client: string, lane: string }} sequenceNumber
   * @param {() => Promise<T>} write
   */
  run({ client, lane }, write) {
    const before = this.#last.get(client);
    const start = before?.lane === lane ? before.start : before?.end;
    const answer = start ? start.then(write) : write();
    const end = Promise.allSettled([before?.end, answer]).then(() => {
      if (this.#last.get(client)?.end === end) this.#last.delete(client);
    });
    this.#last.set(client, { lane, start, end });
    return answer;
  }
}
