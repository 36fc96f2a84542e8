// Records the keys of present clients in the table `kvorum_presence`, and checks their sockets.
// Neither needs the member to run. The table is needed because a deployment closes all sockets
// without an event.
//
//   a socket closes ────────────────────────────────► 10 s ─┐
//   the check finds a key without a living socket ──► 30 s ─┴─► still none: the key is overdue

import { CHANNEL, EXPIRED } from '../../client/protocol.js';
import { Code } from '../../client/error.js';
import { PRESENT } from '../../client/presence.js';
import { checkExpiry, invalidToken, refusal } from './calls.js';
import { PRESENCE_TABLE, readRenewal, writeRenewal } from './record.js';
import { closeSocket } from './sockets.js';

/** @import { Alarm } from './alarm.js' */
/** @import { State } from './presence.js' */
/** @import { Attachment } from './sockets.js' */

/**
 * A socket counts as dead after this long without a ping. A page pings every 15 s, but a hidden one
 * only every minute.
 */
const SILENCE_MS = 210_000;
/**
 * How long a client has to reconnect before its key is deleted: after its socket has closed, and
 * after the check has found it missing.
 */
const [CLOSED_MS, MISSING_MS] = [10_000, 30_000];
/**
 * A socket of at least this age is closed by the last check before it expires, so that its client
 * opens a new one. One check closes at most `RENEWALS_MAX` of them.
 */
const [RENEWABLE_MS, RENEWALS_MAX] = [2 * SILENCE_MS, 20];
const SILENT = { code: Code.Unavailable, text: 'kvorum: the connection has gone silent' };

/**
 * Rounds a time up to whole seconds, so that nearby times share one alarm.
 *
 * @param {number} ms
 */
const rounded = (ms) => Math.ceil(ms / 1000) * 1000;

/**
 * The presences that a socket keeps.
 *
 * @param {Attachment} attachment
 * @returns {State[]}
 */
function presencesOf({ path, state }) {
  if (state && path === CHANNEL) return [...new Map(state.presences).values()];
  return state && path === PRESENT ? [state] : [];
}

/**
 * The keys that a socket keeps, in base64.
 *
 * @param {WebSocket} socket
 */
export const presentKeys = (socket) =>
  presencesOf(socket.deserializeAttachment()).map(({ key }) => key);

export class PresenceRegistry {
  #ctx;
  #alarm;

  /** @param {ObjectState} ctx @param {Alarm} alarm */
  constructor(ctx, alarm) {
    this.#ctx = ctx;
    this.#alarm = alarm;
  }

  get isEmpty() {
    return !this.#alarm.isShared;
  }

  /** Whether the lease of all these keys has to be renewed. */
  get isRenewalDue() {
    return !this.isEmpty && (readRenewal(this.#ctx)?.at ?? 0) <= Date.now();
  }

  /** @param {number} at */
  renewAt(at) {
    if (!this.isEmpty) writeRenewal(this.#ctx, { at });
  }

  /** @param {string} key */
  has(key) {
    const query = `SELECT 1 FROM ${PRESENCE_TABLE} WHERE key = ?`;
    return !this.isEmpty && this.#run(query, key).length > 0;
  }

  /**
   * Registers a key, or cancels its pending removal. Returns whether the key is new.
   *
   * @param {string} key
   * @param {number} [expires]
   */
  add(key, expires = Infinity) {
    if (this.isEmpty) {
      const columns = '(key TEXT PRIMARY KEY, leaves_at INTEGER) WITHOUT ROWID';
      this.#run(`CREATE TABLE IF NOT EXISTS ${PRESENCE_TABLE} ${columns}`);
      this.#alarm.share();
    }
    const [row] = this.#run(`SELECT leaves_at FROM ${PRESENCE_TABLE} WHERE key = ?`, key);
    if (!row) this.#run(`INSERT INTO ${PRESENCE_TABLE} VALUES (?, NULL)`, key);
    else if (row.leaves_at !== null) this.#setLeaving(key, null);
    this.#alarm.ringBy(rounded(Math.min(Date.now() + SILENCE_MS, expires)));
    return !row;
  }

  /** @param {string[]} keys */
  remove(keys) {
    if (this.isEmpty) return;
    for (const key of keys) this.#run(`DELETE FROM ${PRESENCE_TABLE} WHERE key = ?`, key);
    if (this.#run(`SELECT 1 FROM ${PRESENCE_TABLE} LIMIT 1`).length === 0) this.#alarm.unshare();
  }

  /**
   * Schedules the removal of a key whose socket has closed. The check cancels it if another socket
   * still keeps the key.
   *
   * @param {string} key
   */
  onSocketClose(key) {
    const at = rounded(Date.now() + CLOSED_MS);
    // Never move the removal forward: the check may already have given the client more time.
    const update = `UPDATE ${PRESENCE_TABLE} SET leaves_at = max(coalesce(leaves_at, 0), ?) WHERE key = ? RETURNING leaves_at`;
    const [row] = this.isEmpty ? [] : this.#run(update, at, key);
    if (row) this.#alarm.ringBy(row.leaves_at);
  }

  /**
   * Some of the keys whose time for a reconnect is over.
   *
   * @param {number} limit
   * @returns {string[]}
   */
  overdue(limit) {
    if (this.isEmpty) return [];
    const query = `SELECT key FROM ${PRESENCE_TABLE} WHERE leaves_at <= ? LIMIT ?`;
    return this.#run(query, Date.now(), limit).map(({ key }) => key);
  }

  /**
   * Compares the keys with the sockets, and sets the next alarm. Returns whether the member has
   * work.
   */
  check() {
    if (this.isEmpty) return false;
    const now = Date.now();
    const { living, until } = this.#checkSockets();
    let [next, hasWork] = [until, this.isRenewalDue];
    for (const row of this.#run(`SELECT key, leaves_at FROM ${PRESENCE_TABLE}`)) {
      const at = living.has(row.key) ? null : (row.leaves_at ?? rounded(now + MISSING_MS));
      if (at !== row.leaves_at) this.#setLeaving(row.key, at);
      if (at === null) continue;
      hasWork ||= at <= now;
      // Set an alarm for overdue keys too, in case their removal fails.
      next = Math.min(next, at > now ? at : now + SILENCE_MS);
    }
    this.#alarm.ringBy(rounded(next));
    return hasWork;
  }

  /**
   * Closes the sockets that are silent, or whose token has expired. Returns the keys of the others,
   * and the earliest time at which one of these can time out.
   */
  #checkSockets() {
    const living = new Set();
    let renewals = 0;
    let until = Date.now() + SILENCE_MS;
    for (const socket of this.#ctx.getWebSockets()) {
      const attachment = socket.deserializeAttachment();
      const [{ caller }, presences] = [attachment, presencesOf(attachment)];
      if (presences.length === 0 || socket.readyState !== WebSocket.OPEN) continue;
      const pingedAt = this.#ctx.getWebSocketAutoResponseTimestamp(socket)?.getTime() ?? 0;
      const silentAt = Math.max(pingedAt, ...presences.map(({ heardAt }) => heardAt)) + SILENCE_MS;
      try {
        checkExpiry(caller);
      } catch (error) {
        closeSocket(socket, refusal(error));
        continue;
      }
      if (silentAt <= Date.now()) {
        closeSocket(socket, SILENT);
        continue;
      }
      for (const { key } of presences) living.add(key);
      until = Math.min(until, silentAt, caller.expires ?? Infinity);
      // Close a socket that will soon expire, but count its keys as alive until then. If its client
      // reconnects in time, no row has to be written.
      const isOld = presences.some(({ heardAt }) => heardAt + RENEWABLE_MS <= Date.now());
      const endsSoon = attachment.path === CHANNEL && caller.expires < Date.now() + SILENCE_MS;
      if (isOld && endsSoon && ++renewals <= RENEWALS_MAX)
        closeSocket(socket, refusal(invalidToken(EXPIRED)));
    }
    return { living, until };
  }

  /** @param {string} key @param {number | null} at */
  #setLeaving(key, at) {
    this.#run(`UPDATE ${PRESENCE_TABLE} SET leaves_at = ? WHERE key = ?`, at, key);
  }

  /** @param {string} query @param {unknown[]} values */
  #run(query, ...values) {
    return this.#ctx.storage.sql.exec(query, ...values).toArray();
  }
}
