// The open `CONTACT` streams of a guest. Each gets the state of the connection, and then its changes.

import { closedError } from './guest-errors.js';

/** @import { Contact } from '../client/copy.js' */
/** @import { StreamListener } from '../client/transport.js' */

export class ContactStreams {
  /** @type {Set<StreamListener>} */
  #listeners = new Set();
  /** The last state that was emitted, in JSON. */
  #lastEmitted = '';

  /**
   * @param {StreamListener} listener
   * @param {Contact} contact the current state
   */
  open({ hear, lost }, contact) {
    // Each stream gets an object of its own, because two streams may share their listener.
    const listener = { hear, lost };
    this.#listeners.add(listener);
    hear(contact);
    return { end: () => this.#listeners.delete(listener) };
  }

  /**
   * Emits a state if it differs from the last one.
   *
   * @param {Contact} contact
   */
  update(contact) {
    if (this.#lastEmitted === JSON.stringify(contact)) return;
    this.#lastEmitted = JSON.stringify(contact);
    for (const { hear } of this.#listeners) hear(contact);
  }

  close() {
    for (const { lost } of this.#listeners) lost(closedError());
    this.#listeners.clear();
  }
}
