// The order of the writes of a Worker's client. They wait here, because a Worker may keep its client
// across requests, and one request cannot wait for the call of another.
//
// The writes of one lane (client/session.js) keep their order by themselves. One of another lane waits
// for all before it.

export class Lanes {
  /** @type {Map<string, { lane: string, start?: Promise<unknown>, end?: Promise<unknown> }>} By client. */
  #last = new Map();

  /** @template T @param {{ client: string, lane: string }} sequenceNumber @param {() => Promise<T>} write */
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
