// The host's part of the upkeep of `openStore`. Its member *sleeps*, like that of a store on
// Cloudflare: it expires leases and compacts by the wall clock, and says when it has to run next.

import { ENDS_WITH_KEYS } from '../client/ttl.js';

/** @import { Host } from './host.js' */

/** Timers stand still while a device sleeps, so the wall clock is read at least this often. */
const ALARM_CHECK_MS = 1000;
/**
 * Watches get a progress event after this time, or once the store's size has changed by this much.
 */
const [PROGRESS_MS, PROGRESS_BYTES] = [250, 256 * 1024];
const [GRANT, WATCH] = ['/v3/lease/grant', '/v3/watch'];

export class Upkeep {
  #host;
  /** @type {Record<'alarm' | 'progress', any>} */
  #timers = { alarm: undefined, progress: undefined };
  /**
   * The token of each watch's session.
   *
   * @type {Map<number, string | undefined>}
   */
  #watches = new Map();
  #storeBytes = 0;
  #unreportedBytes = 0;

  /** @param {Host} host */
  constructor(host) {
    this.#host = host;
  }

  /**
   * Returns a client's message as the member takes it.
   *
   * @param {any} message
   */
  admit(message) {
    const { type, session, path, request, token } = message;
    if (type === 'end') this.#watches.delete(session);
    if (path === WATCH) this.#watches.set(session, token);
    // The member reads no field that etcd lacks.
    const endsWithKeys = path === GRANT && request.includes(`"${ENDS_WITH_KEYS}":true`);
    return endsWithKeys ? { ...message, path: `${GRANT}?ends-with-keys` } : message;
  }

  /**
   * Handles a message of the host.
   *
   * @param {any} message
   */
  hear({ type, at, session, code }) {
    if (type === 'alarm') this.#setAlarm(at);
    if (type !== 'answer') return;
    if (code) this.#watches.delete(session);
    const bytes = this.#host.history?.bytes;
    if (bytes === undefined || bytes === this.#storeBytes) return;
    this.#unreportedBytes += Math.abs(bytes - this.#storeBytes);
    this.#storeBytes = bytes;
    if (this.#unreportedBytes >= PROGRESS_BYTES) this.#requestProgress();
    else this.#timers.progress ??= setTimeout(() => this.#requestProgress(), PROGRESS_MS);
  }

  stop() {
    for (const timer of Object.values(this.#timers)) clearTimeout(timer);
  }

  /** @param {number | null} at */
  #setAlarm(at) {
    clearTimeout(this.#timers.alarm);
    if (at === null) return;
    const ring = () => (Date.now() >= at ? this.#host.wake() : this.#setAlarm(at));
    this.#timers.alarm = setTimeout(ring, Math.min(at - Date.now(), ALARM_CHECK_MS));
  }

  /** Advances the watches of quiet keys, which could otherwise not resume after a compaction. */
  #requestProgress() {
    clearTimeout(this.#timers.progress);
    [this.#timers.progress, this.#unreportedBytes] = [undefined, 0];
    for (const [session, token] of this.#watches) {
      this.#host.ask(session, 0, WATCH, '{"progress_request":{}}', token);
    }
  }
}
