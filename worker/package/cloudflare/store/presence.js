// Puts and deletes the keys of the clients that are present. presence-registry.js tracks which
// these are.
//
// All these keys share one lease, which the store renews at half of its TTL. So they expire by
// themselves wherever a backup is restored. The lease also marks them, so that a key which somebody
// has overwritten is not deleted.

import { toBase64 } from '../../client/bytes.js';
import { isKind } from '../../client/error-kinds.js';
import { Code, EtcdError } from '../../client/error.js';
import { PING } from '../../client/pulse.js';
import { Turns } from './turns.js';
import { WATCH, bytesOf, parseRequest, resultOf } from './calls.js';
import { PRESENCE_LEASE as LEASE } from './lease-change.js';
import { deletionOf } from './rule.js';

/** @import { Services } from '../object/services.js' */
/** @import { Answer, Caller } from './calls.js' */
/** @import { PresenceRegistry } from './presence-registry.js' */
/** @import { Running } from './running.js' */
/** @import { Connection } from './sockets.js' */

/** @typedef {{ key: string, id: string, heardAt: number }} State */
/** @typedef {Pick<Connection, 'running' | 'caller' | 'isOpen' | 'save' | 'sendResult' | 'close'>} Carrier a socket, or one stream of a multiplexer */

const LEASE_SECONDS = 24 * 3600;
/** The limits for the key and the ID of a presence, which must fit into the socket's attachment. */
const [KEY_BYTES, ID_CHARACTERS] = [4096, 64];
/** The most keys that one transaction deletes. */
const BATCH = 50;
const KEY_LOST = { code: Code.Unavailable, text: 'kvorum: the key of this presence was deleted' };
const REPLACED = {
  code: Code.Aborted,
  text: 'kvorum: this presence has left, or has a new socket',
};

/**
 * The error that makes a client fall back to keeping its key by a lease.
 *
 * @param {string} reason
 */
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

/** The presences of a running store. Their writes are serialized. */
export class Presences {
  #running;
  #turns = new Turns();
  /**
   * The presences that keep each key.
   *
   * @type {Map<string, Set<Presence>>}
   */
  #sockets = new Map();

  /**
   * @param {Running} running
   * @param {PresenceRegistry} registry
   */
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

  /**
   * Closes the sockets of one client.
   *
   * @param {{ key: string, id: string }} identity
   */
  dismiss({ key, id }) {
    for (const presence of this.#sockets.get(key) ?? []) if (presence.id === id) presence.dismiss();
  }

  /**
   * Puts the key of a presence. Returns a revision at which the key exists.
   *
   * @param {{ key: string, value: unknown }} put
   * @param {boolean} resumes whether to leave an existing key unchanged
   * @param {Caller} caller
   */
  arrive({ key, value }, resumes, caller) {
    return this.#inTurn(async () => {
      await this.#revokeIfEmpty();
      // Register the key before putting it, so that a crash cannot leave a key that is never
      // cleaned up.
      const isNew = this.registry.add(key, caller.expires);
      const put = [{ request_put: { key, value, lease: LEASE } }];
      const txn = resumes ? { compare: [isMissing(key)], success: put } : { success: put };
      try {
        // Try a read first. Even a transaction that changes nothing writes a row, which is billed.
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

  /**
   * Answers `LEAVE`: deletes the key at once, unless another client keeps it.
   *
   * @param {Caller} caller
   * @param {string} body
   */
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

  /** Deletes overdue keys and renews the lease, after the registry's check has found that due. */
  async tidy() {
    const deleteSome = async () => {
      const keys = this.registry.overdue(BATCH);
      if (keys.length > 0) await this.#delete(keys);
      return keys.length > 0;
    };
    // Each batch queues separately, so that arriving clients need not wait for all of them.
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

  /**
   * @param {string[]} keys
   * @param {Caller} [caller] missing if the keys are deleted because their sockets have closed
   */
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
    // If the member has stopped, a restore may have replaced the registry, which must then stay as
    // it is.
    if (!this.#running.host.runs) return;
    this.registry.remove(keys);
    await this.#revokeIfEmpty();
  }

  /**
   * Revokes the lease if nobody is present. A store with users refuses that, and the lease is then
   * left to expire.
   */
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

  /**
   * @param {string} path
   * @param {object} request
   * @param {Caller} [caller] the one whose write the rule checks
   */
  async #write(path, request, caller) {
    const writer = { ...caller, user: undefined };
    return resultOf(
      await this.#running.writes.submit(writer, `/v3/${path}`, JSON.stringify(request)),
    );
  }
}

/**
 * Logs a refusal, and throws any other error. Once authentication is enabled, the member refuses
 * the store's own requests.
 *
 * @param {EtcdError} error
 */
function warnIfRefused(error) {
  if (!isKind(error, 'UserEmpty', 'PermissionDenied')) throw error;
  console.warn('kvorum: keys of presence are left to their lease of a day:', error.message);
}

/** Serves a socket that keeps the key of a presence. */
export class Presence {
  #connection;
  #all;
  #state;
  #hasAsked;
  /** @type {ReturnType<Services['open']> | undefined} */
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
    // An etcd user cannot be present by a socket: its token expires, and the store could then not
    // delete the key.
    if (caller.user) throw needsLease('a user of a store is not present by a socket');
    if (running.ctx.getWebSocketAutoResponse()?.request !== PING)
      throw needsLease('this store does not notice silence, since its class has an auto-response');
    const request = parseRequest(text);
    const { key, id } = identityOf(request);
    const put = { key, value: request.value };
    // Check the rule explicitly, because a resuming socket may skip the put, and would still keep
    // the key alive.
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

  /** Records a ping that the platform's auto-response has not answered. */
  onPing() {
    if (this.#state) this.#connection.save(Object.assign(this.#state, { heardAt: Date.now() }));
  }

  hold() {}

  /** Closes the socket. The caller is responsible for deleting or keeping the key. */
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

  /**
   * Closes the socket when its key is deleted, so that its client puts it again.
   *
   * @param {string} key
   * @param {number} revision
   */
  #watchKey(key, revision) {
    const connection = this.#connection;
    const onAnswer = (/** @type {Answer} */ { code, text }) => {
      const { events, canceled } = code === 0 ? JSON.parse(text) : { events: 0, canceled: true };
      if (events || canceled) connection.close(KEY_LOST);
    };
    this.#watch = connection.running.services.open(WATCH, onAnswer, undefined);
    const create = { key, start_revision: revision, filters: ['NOPUT'] };
    this.#watch.say(JSON.stringify({ create_request: create }));
  }
}
