// The messages of a member that a page has asked to see. They are reported in bundles, and of
// equal messages in a bundle only the first.

const REPORT_INTERVAL_MS = 50;

export class Recording {
  /** Whether heartbeats wait for another message, so that an idle member never wakes the page. */
  holdsHeartbeats = false;
  #report;
  /** The times of the messages of the next bundle. @type {Map<string, number>} */
  #bundle = new Map();
  /** The time of the last held heartbeat on each path. @type {Map<string, number>} */
  #held = new Map();

  /** @param {(report: object) => void} report */
  constructor(report) {
    this.#report = report;
  }

  /** @param {string} message Its sender, its receiver and its kind, with spaces between them. */
  add(message) {
    const now = performance.timeOrigin + performance.now();
    if (this.holdsHeartbeats && / Heartbeat\w*$/.test(message)) {
      this.#held.set(message, now);
      return;
    }
    if (this.#bundle.size === 0) setTimeout(() => this.#flush(), REPORT_INTERVAL_MS);
    // A pre-vote looks like the vote that follows it at once, and a replay needs both.
    const key = / Vote\w*$/.test(message) ? `${message} ${this.#bundle.size}` : message;
    if (!this.#bundle.has(key)) this.#bundle.set(key, now);
  }

  #flush() {
    const all = [...this.#held, ...this.#bundle];
    this.#held.clear();
    this.#bundle.clear();
    this.#report({ type: 'seen', messages: all.map(([key, at]) => [...key.split(' ', 3), at]) });
  }
}
