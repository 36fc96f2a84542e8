// The transport of `open`: that of its members, with the capabilities that follow from its options.

/** @typedef {import('../client/transport.js').Transport} Transport */

/** @implements {Transport} */
export class LocalWay {
  #members;
  #isAlone;
  #guest;
  #compactsItself;
  #lockPresence;
  /** @type {(() => Promise<unknown>) | undefined} Set until the first write. */
  #persistStorage;

  /**
   * @param {Transport & { presences?: { hold(lease: string): Promise<() => void> } }} members
   * @param {{ limits?: { sleeps?: boolean }, persistStorage?: () => Promise<unknown> }} platform
   * @param {Partial<Record<'dir' | 'join' | 'follow' | 'offline' | 'interactive' | 'persist', unknown>>} options
   * @param {string[]} names those of the members
   */
  constructor(
    members,
    { limits, persistStorage },
    { dir, join, follow, offline, interactive, persist = true },
    names,
  ) {
    this.#members = members;
    this.#lockPresence = members.presences?.hold.bind(members.presences);
    // In a larger cluster, a write that is proposed again after an election may come after a later one.
    this.#isAlone = names.length === 1 && !join && !follow;
    if (join) this.#guest = { isInteractive: Boolean(interactive), hasCopy: Boolean(offline) };
    if (dir !== undefined) this.#compactsItself = Boolean(limits?.sleeps);
    if (dir !== undefined && persist) this.#persistStorage = persistStorage;
  }

  /** @returns {Transport['capabilities']} Each write reads them several times, and a spread is slow. */
  get capabilities() {
    const { takesProtobuf, order, putLane } = this.#members.capabilities;
    return {
      takesProtobuf,
      order: this.#isAlone ? 'calls' : order,
      putLane,
      guest: this.#guest,
      compactsItself: this.#compactsItself,
      lockPresence: this.#lockPresence,
    };
  }

  /** @type {Transport['call']} */
  call(path, request, signal, token, write) {
    if (write && this.#persistStorage) {
      // The browser may ask its user, who need never answer.
      this.#persistStorage().catch(() => {});
      this.#persistStorage = undefined;
    }
    return this.#members.call(path, request, signal, token, write);
  }

  /** @type {Transport['stream']} */
  stream(path, request, listener, token) {
    return this.#members.stream(path, request, listener, token);
  }

  /** @param {number} more */
  hold(more) {
    this.#members.hold(more);
  }

  close() {
    return this.#members.close();
  }
}
