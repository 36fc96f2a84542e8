// Puts and deletes the keys of those who are present. roster.js knows who that is.
//
// All these keys share one lease, which the store renews twice in its time. So they end by themselves
// wherever a backup is restored, and a key that somebody has overwritten is not deleted.

import { toBase64 } from '../../client/bytes.js';
import { isKind } from '../../client/error-kinds.js';
import { Code, EtcdError } from '../../client/error.js';
import { PING } from '../../client/pulse.js';
import { Turns } from './turns.js';
import { WATCH, bytesOf, parseRequest, resultOf } from './calls.js';
import { PRESENCE_LEASE as LEASE } from './lease-change.js';
import { deletionOf } from './rule.js';

/** @typedef {import('./calls.js').Caller} Caller */
/** @typedef {{ key: string, id: string, heardAt: number }} State */
/** @typedef {Pick<import('./sockets.js').Connection, 'running' | 'caller' | 'isOpen' | 'save' | 'sendResult' | 'close'>} Carrier a socket, or a part of a channel */

const LEASE_SECONDS = 24 * 3600;
/** A key and an ID must fit into the socket's attachment. */
const [KEY_BYTES, ID_CHARACTERS] = [4096, 64];
/** The keys that one transaction deletes. */
const BATCH = 50;
const KEY_LOST = { code: Code.Unavailable, text: 'kvorum: the key of this presence was deleted' };
const REPLACED = {
  code: Code.Aborted,
  text: 'kvorum: this presence has left, or has a new socket',
};

/** After this error a client keeps its key by a lease. @param {string} reason */
export const needsLease = (reason) =>
  new EtcdError(Code.Unimplemented, `kvorum: ${reason}; keep the key by a lease`);

/** @param {string} key */
const isOurs = (key) => ({ key, target: 'LEASE', lease: LEASE });

/** @param {string} key */
const isMissing = (key) => ({ key, target: 'VERSION', version: 0 });

/** @param {Record<string, any>} request */
function identityOf({ key, id }) {
  const bytes = bytesOf(key);
  if (bytes.length > KEY_BYTES || typeof id !== 'string' || id.length > ID_CHARACTERS) {
    const limits = `a key of at most ${KEY_BYTES} bytes, and an id of at most ${ID_CHARACTERS}`;
    throw new EtcdError(Code.InvalidArgument, `kvorum: a presence has ${limits}`);
  }
  return { key: toBase64(bytes), id };
}

/** The presences of a store that is awake. Their writes happen one after the other. */
export class Presences {
  #running;
  #turns = new Turns();
  /** @type {Map<string, Set<Presence>>} By key. */
  #sockets = new Map();

  /** @param {import('./running.js').Running} running @param {import('./presence-registry.js').PresenceRegistry} registry */
  constructor(running, registry) {
    this.#running = running;
    this.registry = registry;
  }

  /** @param {string} key @param {Presence} presence */
  register(key, presence) {
    this.#sockets.set(key, (this.#sockets.get(key) ?? new Set()).add(presence));
  }

  /** @param {string} key @param {Presence} presence */
  unregister(key, presence) {
    this.#sockets.get(key)?.delete(presence);
    if (this.#sockets.get(key)?.size === 0) this.#sockets.delete(key);
  }

  /** Closes the sockets of one client. @param {{ key: string, id: string }} identity */
  dismiss({ key, id }) {
    for (const presence of this.#sockets.get(key) ?? []) if (presence.id === id) presence.dismiss();
  }

  /**
   * Puts a key. Returns the revision at which it is there.
   *
   * @param {{ key: string, value: unknown }} put
   * @param {boolean} resumes whether a key that is there stays as it is
   * @param {Caller} caller
   */
  arrive({ key, value }, resumes, caller) {
    return this.#inTurn(async () => {
      await this.#revokeIfEmpty();
      // The row comes first, so that no crash leaves a key that nobody checks.
      const isNew = this.registry.add(key, caller.expires);
      const put = [{ request_put: { key, value, lease: LEASE } }];
      const txn = resumes ? { compare: [isMissing(key)], success: put } : { success: put };
      try {
        // A read writes no row, unlike a transaction that changes nothing.
        const found =
          resumes && !isNew && (await this.#call('kv/range', { key, count_only: true }));
        if (Number(found?.count) > 0) return Number(found.header.revision);
        return Number((await this.#withLease(txn, caller)).header.revision);
      } catch (error) {
        if (isNew && Object(error).code !== Code.Unavailable) await this.#forget([key]);
        throw error;
      }
    });
  }

  /** Answers `LEAVE`: deletes the key at once, unless another client keeps it. @param {Caller} caller @param {string} body */
  async leave(caller, body) {
    const identity = identityOf(parseRequest(body));
    const { key } = identity;
    await this.#running.writes.check(caller, deletionOf(key));
    this.dismiss(identity);
    await this.#inTurn(async () => {
      if (this.registry.isEmpty) return;
      if (![...(this.#sockets.get(key) ?? [])].some((one) => one.isOpen))
        await this.#delete([key], caller);
    });
    return { code: 0, text: '{}' };
  }

  /** Does the work that the roster's check has found. */
  async tidy() {
    const deleteSome = async () => {
      const keys = this.registry.overdue(BATCH);
      if (keys.length > 0) await this.#delete(keys);
      return keys.length > 0;
    };
    // Arrivals come between the batches.
    while (await this.#inTurn(deleteSome));
    await this.#inTurn(async () => {
      if (!this.registry.isRenewalDue) return;
      await this.#call('lease/keepalive', { ID: LEASE }).catch(warnIfRefused);
      this.#scheduleRenewal();
    });
  }

  /** Deletes the keys of those who were present when a backup was made. */
  dropRestored() {
    return this.#inTurn(() => this.#revokeIfEmpty());
  }

  /** @param {object} txn @param {Caller} caller */
  async #withLease(txn, caller) {
    try {
      return await this.#write('kv/txn', txn, caller);
    } catch (error) {
      if (Object(error).code !== Code.NotFound) throw error;
    }
    await this.#call('lease/grant', { ID: LEASE, TTL: LEASE_SECONDS });
    this.#scheduleRenewal();
    return this.#write('kv/txn', txn, caller);
  }

  #scheduleRenewal() {
    this.registry.renewAt(Date.now() + (LEASE_SECONDS * 1000) / 2);
  }

  /** @param {string[]} keys @param {Caller} [caller] none if their sockets have ended */
  async #delete(keys, caller) {
    const success = keys.map((key) => ({
      request_txn: { compare: [isOurs(key)], success: [deletionOf(key)] },
    }));
    const deleted = this.#write('kv/txn', { success }, caller);
    await deleted.catch(warnIfRefused);
    await this.#forget(keys);
  }

  /** @param {string[]} keys */
  async #forget(keys) {
    // A member that has stopped may belong to the history before a restore.
    if (!this.#running.host.runs) return;
    this.registry.remove(keys);
    await this.#revokeIfEmpty();
  }

  /** Ends the lease, if there is one. In a store with users it is left to expire. */
  async #revokeIfEmpty() {
    if (!this.registry.isEmpty) return;
    await this.#write('lease/revoke', { ID: LEASE }).catch((error) => {
      if (error.code === Code.Unavailable) throw error;
    });
  }

  /** @template T @param {() => Promise<T>} job */
  #inTurn(job) {
    return this.#turns.run('', () => this.#running.whenWritable(job));
  }

  /** @param {string} path @param {object} request */
  async #call(path, request) {
    return resultOf(await this.#running.ask(`/v3/${path}`, JSON.stringify(request)));
  }

  /** @param {string} path @param {object} request @param {Caller} [caller] the one whose write the rule checks */
  async #write(path, request, caller) {
    const writer = { ...caller, user: undefined };
    return resultOf(
      await this.#running.writes.submit(writer, `/v3/${path}`, JSON.stringify(request)),
    );
  }
}

/** A store that has got users refuses its own requests. @param {EtcdError} error */
function warnIfRefused(error) {
  if (!isKind(error, 'UserEmpty', 'PermissionDenied')) throw error;
  console.warn('kvorum: keys of presence are left to their lease of a day:', error.message);
}

/** The task of a socket that keeps a key. */
export class Presence {
  #connection;
  #all;
  #state;
  #hasAsked;
  /** @type {ReturnType<import('../object/services.js').Services['open']> | undefined} */
  #watch;

  /** @param {Carrier} connection @param {State} [state] */
  constructor(connection, state) {
    this.#connection = connection;
    this.#all = connection.running.presences;
    this.#state = state;
    this.#hasAsked = Boolean(state);
  }

  get id() {
    return this.#state?.id;
  }

  get isOpen() {
    return this.#connection.isOpen;
  }

  /** @param {string} text */
  async say(text) {
    const connection = this.#connection;
    const { running, caller } = connection;
    if (this.#hasAsked) throw new EtcdError(Code.InvalidArgument, 'a socket keeps one key');
    this.#hasAsked = true;
    // Nobody could delete the key later, because a user's token does not last.
    if (caller.user) throw needsLease('a user of a store is not present by a socket');
    if (running.ctx.getWebSocketAutoResponse()?.request !== PING)
      throw needsLease('this store does not notice silence, since its class has an auto-response');
    const request = parseRequest(text);
    const { key, id } = identityOf(request);
    const put = { key, value: request.value };
    // A socket that resumes may put nothing, and would still keep the key.
    await running.writes.check(caller, { request_put: { ...put, lease: LEASE } });
    if (!connection.isOpen) return undefined;
    this.#all.dismiss({ key, id });
    this.#state = { key, id, heardAt: Date.now() };
    connection.save(this.#state);
    this.#all.register(key, this);
    const revision = await this.#all.arrive(put, request.resumes === true, caller);
    connection.sendResult('{"present":true}');
    if (!connection.isOpen) return this.#all.registry.onSocketClose(key);
    return this.#watchKey(key, revision + 1);
  }

  resume() {
    if (!this.#state) return;
    this.#all.register(this.#state.key, this);
    this.#watchKey(this.#state.key, 0);
  }

  /** Notes a ping that the platform has not answered by itself. */
  onPing() {
    if (this.#state) this.#connection.save(Object.assign(this.#state, { heardAt: Date.now() }));
  }

  hold() {}

  /** Closes the socket, and leaves the key to the caller. */
  dismiss() {
    this.#forget();
    this.#connection.close(REPLACED);
  }

  end() {
    if (this.#state) this.#all.registry.onSocketClose(this.#state.key);
    this.#forget();
  }

  #forget() {
    if (this.#state) this.#all.unregister(this.#state.key, this);
    this.#state = undefined;
    this.#watch?.end();
  }

  /** Closes the socket when its key is deleted, so that its client puts it again. @param {string} key @param {number} revision */
  #watchKey(key, revision) {
    const connection = this.#connection;
    const onAnswer = (/** @type {import('./calls.js').Answer} */ { code, text }) => {
      const { events, canceled } = code === 0 ? JSON.parse(text) : { events: 0, canceled: true };
      if (events || canceled) connection.close(KEY_LOST);
    };
    this.#watch = connection.running.services.open(WATCH, onAnswer, undefined);
    const create = { key, start_revision: revision, filters: ['NOPUT'] };
    this.#watch.say(JSON.stringify({ create_request: create }));
  }
}
