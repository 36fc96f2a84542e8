// The watches of one socket. Each stores the first revision that its client has not seen. After
// hibernation it is recreated from that revision, without the client noticing.

import { Code, EtcdError } from '../../client/error.js';
import { WATCH, fieldOf, parseRequest } from './calls.js';

/** @import { Services } from '../object/services.js' */
/** @import { Answer } from './calls.js' */
/** @import { Connection } from './sockets.js' */

/**
 * @typedef {object} Watch
 * @property {string} id
 * @property {Record<string, unknown>} create its request, without ID and revision
 * @property {number} next
 * @property {true} [isFragmented] is set while the client has only some fragments of an answer
 */

/**
 * The limit for the total size of a socket's watch requests. An attachment has 16 KiB, and must
 * also hold the caller.
 */
const STATE_BYTES = 10 * 1024;
/** The overhead of a watch in the attachment, in addition to its request. */
const WATCH_BYTES = 48;
const CREATE = ['key', 'range_end', 'progress_notify', 'filters', 'prev_kv', 'fragment'];
/** The ID in an answer for all watches of the session. */
const ALL = '-1';
const CUT_OFF = {
  code: Code.Unavailable,
  text: 'kvorum: the store has restarted between two fragments; watch again',
};

/** @param {Watch[]} watches */
const sizeOf = (watches) =>
  watches.reduce((sum, { create }) => sum + JSON.stringify(create).length + WATCH_BYTES, 0);

export class Watches {
  /** The size of the requests of these watches, as of the last creation. */
  bytes;
  #connection;
  #watches;
  /** @type {ReturnType<Services['open']> | undefined} */
  #stream;
  /**
   * The watches whose creation is not confirmed yet.
   *
   * @type {Array<{ watch: Watch, isResumed: boolean }>}
   */
  #pending = [];
  /** Whether the client waits for the answer to a progress request of its own. */
  #wantsProgress = false;

  /** @param {Connection} connection @param {Watch[]} watches */
  constructor(connection, watches = []) {
    this.#connection = connection;
    this.#watches = watches;
    this.bytes = sizeOf(watches);
  }

  /** @param {string} text */
  async say(text) {
    const request = parseRequest(text);
    const given = fieldOf(request, 'create_request');
    if (given) {
      const create = Object.fromEntries(
        CREATE.map((name) => [name, fieldOf(given, name)]).filter(([, value]) => value),
      );
      const watch = { id: '', create, next: Number(fieldOf(given, 'start_revision') ?? 0) };
      const created = this.#pending
        .filter(({ isResumed }) => !isResumed)
        .map((pending) => pending.watch);
      this.bytes = sizeOf([...this.#watches, ...created, watch]);
      this.#connection.running.sockets.checkWatchCapacity();
      if (this.bytes > STATE_BYTES) {
        throw new EtcdError(
          Code.InvalidArgument,
          `kvorum: the requests of one stream's watches have more than ${STATE_BYTES} bytes: use more streams, or a prefix`,
        );
      }
      this.#pending.push({ watch, isResumed: false });
    } else if (fieldOf(request, 'progress_request')) {
      if (await this.#answerProgress()) return;
      this.#wantsProgress = true;
    }
    if (!this.#connection.isClosed) this.#open().say(text);
  }

  resume() {
    // A watch cannot resume between two fragments: the client would join those that it has with
    // those of the repeated answer.
    if (this.#watches.some((watch) => watch.isFragmented)) {
      this.#connection.close(CUT_OFF);
      return;
    }
    // Create the watch with the ID 0 first. In a request, 0 means the next free ID, which is 0 only
    // at the start.
    for (const watch of this.#watches.toSorted(
      (a, b) => Number(b.id === '0') - Number(a.id === '0'),
    )) {
      this.#pending.push({ watch, isResumed: true });
      this.#open().say(
        JSON.stringify({
          create_request: { ...watch.create, watch_id: watch.id, start_revision: watch.next },
        }),
      );
    }
  }

  /**
   * Whether a progress request could advance the watches.
   *
   * @param {number} revision
   */
  lags(revision) {
    return (
      this.#watches.some(({ next }) => next <= revision) &&
      this.#watches.every(({ next }) => next <= revision + 1)
    );
  }

  requestProgress() {
    this.#stream?.say('{"progress_request":{}}');
  }

  /** @param {boolean} isHeld */
  hold(isHeld) {
    this.#stream?.hold(isHeld);
  }

  end() {
    this.#stream?.end();
  }

  /**
   * Answers a progress request itself if all watches are current, and returns whether it has. The
   * member would not answer, because it takes a resumed watch for one that starts in the future.
   */
  async #answerProgress() {
    const { running, caller } = this.#connection;
    const { code, text } = await running.ask('/v3/maintenance/status', '{}', caller.user);
    const { header } = code === 0 ? JSON.parse(text) : { header: {} };
    const isCurrent =
      this.#watches.length > 0 &&
      this.#pending.length === 0 &&
      this.#watches.every(({ next }) => next === Number(header.revision) + 1);
    if (isCurrent) this.#connection.sendResult(JSON.stringify({ header, watch_id: ALL }));
    return isCurrent;
  }

  #open() {
    const connection = this.#connection;
    this.#stream ??= connection.running.services.open(
      WATCH,
      (/** @type {Answer} */ answer) => {
        if (answer.code === 0) this.#onAnswer(answer.text);
        else connection.close(answer);
      },
      connection.caller.user,
    );
    return this.#stream;
  }

  /** @param {string} text */
  #onAnswer(text) {
    const response = JSON.parse(text);
    const { header, watch_id: id = '0', events } = response;
    const revision = Number(header?.revision ?? 0);
    let messages = [text];
    if (response.created) {
      messages = this.#created(response, text);
    } else if (response.canceled) {
      this.#watches = this.#watches.filter((watch) => watch.id !== id);
    } else if (id === ALL) {
      messages = this.#progressed(header, text);
    } else {
      const watch = this.#watches.find((one) => one.id === id);
      if (watch && response.fragment) watch.isFragmented = true;
      else delete watch?.isFragmented;
      if (watch && !response.fragment)
        watch.next = Math.max(watch.next, Number(events?.at(-1).kv.mod_revision ?? revision) + 1);
    }
    this.#connection.save(this.#watches);
    for (const message of messages) this.#connection.sendResult(message);
  }

  /** @param {any} response @param {string} text @returns {string[]} the messages for the client */
  #created(response, text) {
    const { watch, isResumed } = /** @type {{ watch: Watch, isResumed: boolean }} */ (
      this.#pending.shift()
    );
    if (isResumed && !response.canceled) return [];
    if (isResumed) {
      this.#watches = this.#watches.filter((one) => one !== watch);
      return [JSON.stringify({ ...response, created: undefined, watch_id: watch.id })];
    }
    if (!response.canceled) {
      const next = watch.next || Number(response.header.revision) + 1;
      this.#watches.push({ ...watch, id: response.watch_id ?? '0', next });
      this.#connection.running.sockets.onChange();
    }
    return [text];
  }

  /** @param {any} header @param {string} text @returns {string[]} the messages for the client */
  #progressed(header, text) {
    const next = Number(header.revision) + 1;
    const advanced = this.#watches.filter((watch) => watch.next < next);
    for (const watch of advanced) watch.next = next;
    // Send the notifications of `progress_notify` now. An idle store sends no periodic ones, and
    // clients need them to resume after a restart.
    const notified = advanced.filter(({ create }) => create.progress_notify);
    const messages = notified.map(({ id }) =>
      JSON.stringify({ header, watch_id: id === '0' ? undefined : id }),
    );
    if (this.#wantsProgress) messages.push(text);
    this.#wantsProgress = false;
    return messages;
  }
}
