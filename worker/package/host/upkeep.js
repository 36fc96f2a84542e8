// The host's part of the upkeep of `openStore`. Its member *sleeps*, like that of a store on
// Cloudflare: it expires leases and compacts by the wall clock, and says when it has to run next.

import { Code } from '../client/error.js';
import { ENDS_WITH_KEYS } from '../client/ttl.js';
import { PagedReads } from './paged-reads.js';

/** The session of the upkeep's own calls. Those of clients count up from 1. */
const SESSION = 2 ** 48;
/** Timers stand still while a device sleeps, so the wall clock is read at least this often. */
const ALARM_CHECK_MS = 1000;
const PROGRESS_MS = 250;
/**
 * Flushes have priority over purges, so steady large writes would grow the file. During a purge, clients
 * therefore wait after so many bytes of requests, for a limited number of short pauses.
 */
const [BACKLOG_BYTES, PAUSES, PAUSE_MS] = [256 * 1024, 50, 4];
const [GRANT, WATCH] = ['/v3/lease/grant', '/v3/watch'];

export class Upkeep {
  #host;
  #options;
  #passOn;
  /** @type {Record<'alarm' | 'progress' | 'pause', any>} */
  #timers = { alarm: undefined, progress: undefined, pause: undefined };
  /** @type {any[]} The clients' messages that wait for a purge. */
  #held = [];
  #backlogBytes = 0;
  #pagedReads = new PagedReads();
  /** @type {Map<number, string | undefined>} The token of each watch's session. */
  #watches = new Map();
  /** @type {(response?: any) => void} Takes the answer to the call in flight. */
  #answer = () => {};
  #isCompacting = false;
  /** Whether a write was refused for lack of space, and the alarm may still be raised. */
  #isFull = false;
  /** The size of the store at which the next compaction is due, and its revision if that is known. */
  #next = { bytes: Infinity, revision: 0 };
  #lastBytes = 0;

  /**
   * @param {import('./host.js').Host} host
   * @param {{ historyBytes?: number, compactWhenFull: boolean, quotaBytes?: number }} options
   * @param {(message: any) => void} passOn gives a client's message to the host
   */
  constructor(host, options, passOn) {
    this.#passOn = passOn;
    this.#host = host;
    this.#options = options;
  }

  /** Takes a client's message for the member. @param {any} message */
  admit(message) {
    const { type, session, path, request, token } = message;
    if (this.#held.length > 0) return void this.#held.push(message);
    if (this.#backlogBytes > BACKLOG_BYTES) {
      this.#held.push(message);
      return this.#awaitPurge(PAUSES);
    }
    this.#backlogBytes += request?.length ?? 0;
    this.#pagedReads.noteRequest(message);
    if (type === 'end') this.#watches.delete(session);
    if (path === WATCH) this.#watches.set(session, token);
    // The member reads no field that etcd lacks.
    const endsWithKeys = path === GRANT && request.includes(`"${ENDS_WITH_KEYS}":true`);
    this.#passOn(endsWithKeys ? { ...message, path: `${GRANT}?ends-with-keys` } : message);
  }

  /** Notes a message of the host. Returns whether it was only for the upkeep. @param {any} message */
  takes(message) {
    const { type, at, session, code, text } = message;
    if (type === 'alarm') this.#setAlarm(at);
    if (type !== 'answer') return false;
    if (session === SESSION) {
      this.#answer(code ? undefined : JSON.parse(text));
      return true;
    }
    this.#pagedReads.noteAnswer(message);
    if (code) this.#watches.delete(session);
    this.#review(code === Code.ResourceExhausted);
    return false;
  }

  stop() {
    for (const timer of Object.values(this.#timers)) clearTimeout(timer);
  }

  /** @param {number} pauses */
  #awaitPurge(pauses) {
    if (pauses > 0 && this.#host.upkeep?.isBusy) {
      this.#timers.pause = setTimeout(() => this.#awaitPurge(pauses - 1), PAUSE_MS);
      return;
    }
    this.#backlogBytes = 0;
    for (const message of this.#held.splice(0)) this.admit(message);
  }

  /** @param {number | null} at */
  #setAlarm(at) {
    clearTimeout(this.#timers.alarm);
    if (at === null) return;
    const ring = () => (Date.now() >= at ? this.#host.wake() : this.#setAlarm(at));
    this.#timers.alarm = setTimeout(ring, Math.min(at - Date.now(), ALARM_CHECK_MS));
  }

  /** @param {boolean} isRefused */
  #review(isRefused) {
    const bytes = this.#host.history?.bytes;
    if (bytes === undefined || (bytes === this.#lastBytes && !isRefused)) return;
    const { historyBytes, compactWhenFull, quotaBytes = Infinity } = this.#options;
    this.#lastBytes = bytes;
    this.#timers.progress ??= setTimeout(() => this.#requestProgress(), PROGRESS_MS);
    // Near its own quota the member makes room by itself, but not on a full disk.
    this.#isFull ||= isRefused && compactWhenFull && bytes < quotaBytes / 2;
    if (historyBytes) {
      // The first limit is a multiple of the step, so that many short runs reach it, too.
      const from = this.#next.revision ? bytes : bytes - (bytes % historyBytes);
      this.#next.bytes = Math.min(this.#next.bytes, from + historyBytes);
    }
    if (this.#isCompacting || !(this.#isFull || bytes >= this.#next.bytes)) return;
    this.#isCompacting = true;
    this.#compact().finally(() => (this.#isCompacting = false));
  }

  /** Compacts up to the revision that was the newest at the last such call; on a full disk, all. */
  async #compact() {
    this.#requestProgress();
    if (this.#isFull) this.#isFull = Boolean((await this.#call('maintenance/alarm', {}))?.alarms);
    const newest = Number((await this.#call('auth/status', {}))?.header.revision);
    const oldest = Math.max(this.#host.history?.compactRevision ?? 0, 1);
    if (!newest || !(this.#isFull || this.#lastBytes >= this.#next.bytes)) return;
    const due = this.#next.revision || Math.floor((oldest + newest) / 2);
    const revision = this.#isFull ? newest : Math.min(due, this.#pagedReads.oldest());
    this.#next = {
      bytes: this.#lastBytes + (this.#options.historyBytes ?? Infinity),
      revision: newest,
    };
    if (revision > oldest) await this.#call('kv/compaction', { revision });
  }

  /** Advances the watches of quiet keys, which could otherwise not resume after a compaction. */
  #requestProgress() {
    clearTimeout(this.#timers.progress);
    this.#timers.progress = undefined;
    for (const [session, token] of this.#watches) {
      this.#host.ask(session, 0, WATCH, '{"progress_request":{}}', token);
    }
  }

  /** Resolves with nothing if the call fails. @param {string} path @param {object} request @returns {Promise<any>} */
  #call(path, request) {
    return new Promise((resolve) => {
      this.#answer = resolve;
      this.#host.ask(SESSION, 1, `/v3/${path}`, JSON.stringify(request), undefined);
    });
  }
}
