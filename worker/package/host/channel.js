// A link between two members on one thread. It is like a `MessageChannel`, but its messages are
// events of the members' clock: so they arrive in the same order in each run, and a test can delay
// them. As with TCP, none is lost or reordered.

/** @import { MemberClock } from '../client/time.js' */

export class Channel {
  #delayMs = 0;

  /** @param {MemberClock} clock */
  constructor(clock) {
    /** @type {Port} */
    this.port1 = new Port(this, clock, () => this.port2);
    /** @type {Port} */
    this.port2 = new Port(this, clock, () => this.port1);
  }

  /** The time that a message takes in each direction. While it is infinite, nothing arrives. */
  get delayMs() {
    return this.#delayMs;
  }

  /** A shorter delay than before lets the messages that are under way arrive at once. */
  set delayMs(ms) {
    const isShorter = ms < this.#delayMs;
    this.#delayMs = ms;
    if (isShorter) for (const port of [this.port1, this.port2]) port.hurry();
  }
}

/** One end of a channel, with those methods of a `MessagePort` that a host uses. */
class Port {
  #channel;
  #clock;
  #other;
  /**
   * The messages to this end, in order.
   *
   * @type {Array<{ data: unknown, isDue: boolean }>}
   */
  #inbox = [];
  /** @type {((event: { data: unknown }) => void) | undefined} */
  #onmessage;
  #isClosed = false;

  /**
   * @param {Channel} channel
   * @param {MemberClock} clock
   * @param {() => Port} other
   */
  constructor(channel, clock, other) {
    this.#channel = channel;
    this.#clock = clock;
    this.#other = other;
  }

  /** @param {(event: { data: unknown }) => void} listener */
  set onmessage(listener) {
    this.#onmessage = listener;
    this.#clock.soon(() => this.#deliver());
  }

  // There is no event `close`: a host that ends notifies its peers by a message.
  addEventListener() {}

  /** @param {unknown} data */
  postMessage(data) {
    const to = this.#other();
    if (to.#isClosed) return;
    const message = { data, isDue: false };
    to.#inbox.push(message);
    const arrive = () => {
      message.isDue = true;
      to.#deliver();
    };
    const { delayMs } = this.#channel;
    if (delayMs === 0) this.#clock.soon(arrive);
    else if (delayMs < Infinity) this.#clock.setTimeout(arrive, delayMs);
  }

  close() {
    this.#isClosed = true;
    this.#inbox = [];
  }

  hurry() {
    for (const message of this.#inbox) message.isDue = true;
    this.#clock.soon(() => this.#deliver());
  }

  #deliver() {
    if (this.#channel.delayMs === Infinity) return;
    while (this.#onmessage && this.#inbox[0]?.isDue)
      this.#onmessage({ data: this.#inbox.shift()?.data });
  }
}
