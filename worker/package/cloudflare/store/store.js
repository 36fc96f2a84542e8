/// <reference path="../platform.d.ts" />
// The Durable Object of a store. Its member starts with the first event that needs it.

import { DurableObject } from 'cloudflare:workers';

import { METHODS } from '../../client/encode.js';
import { Code, EtcdError } from '../../client/error.js';
import { PRESENT } from '../../client/presence.js';
import { EventLoop } from '../object/event-loop.js';
import { sharedInstance } from '../object/instances.js';
import { loadMember } from '../object/modules.js';
import { lacksSqlite } from '../object/platform-errors.js';
import { settlesWithin } from '../object/timeout.js';
import { Alarm } from './alarm.js';
import { noArchive } from './archive.js';
import { Arrivals } from './arrivals.js';
import {
  CALLER_HEADER,
  NEEDS_UPLOAD,
  OBSERVE,
  RELAY,
  SNAPSHOT,
  WATCH,
  mayStartLease,
  refusal,
} from './calls.js';
import { afterClassFields } from './class-fields.js';
import { isWrite } from './effect.js';
import { Ending } from './ending.js';
import { Lanes } from './lanes.js';
import { Rates } from './limits.js';
import { optionsOfVariables, settingsOf } from './options.js';
import { Resident } from './memory.js';
import { needsLease } from './presence.js';
import { OUTDATED_CALL, ReactionCalls } from './reaction-calls.js';
import { migrate, readFields, tablesOf } from './record.js';
import {
  fromArchive,
  fromBackup,
  removeIncoming,
  replacement,
  revisionAfterExpiry,
} from './restore.js';
import { PresenceRegistry, presentKeys } from './presence-registry.js';
import { Running } from './running.js';
import { refuse } from './serve.js';
import { acceptSocket, closeSocket, isOwnSocket, isWaiting } from './sockets.js';
import { SubclassAlarm } from './subclass-alarm.js';
import { IN_TRANSACTION, watchTransactions } from './transactions.js';
import { backUp, transfer } from './transfers.js';
import { Upkeep } from './upkeep.js';

/** @typedef {import('./calls.js').Caller} Caller */
/** @typedef {import('./sequence.js').SequenceNumber} SequenceNumber */
/** @typedef {import('../index.js').ReplaceOptions} ReplaceOptions */

// The errors for the sockets of a restored and of a deleted store. Their codes matter: after
// `OutOfRange`, `live()` reads its keys again, and after `NotFound` it ends.
const RESTORED = {
  code: Code.OutOfRange,
  text: 'kvorum: the store was restored, and has another history now',
};
const DELETED = { code: Code.NotFound, text: 'kvorum: the store was deleted' };
const NO_SQLITE =
  'kvorum: the class of a store needs SQLite: in wrangler.jsonc, give it "storage": "sqlite" in ' +
  'exports, or list it in new_sqlite_classes of a migration. The storage of a class cannot be ' +
  'changed, so give the class another name';
const RESTARTED = { code: Code.Unavailable, text: 'kvorum: the store has restarted' };
/**
 * How long a restore waits for the keys of presence in the backup to be deleted. It needs a
 * timeout, because a following restore blocks that deletion.
 */
const PRESENCE_WAIT_MS = 2000;
/** How long a closed socket's remaining requests get to finish. */
const LAST_REQUESTS_MS = 2000;

/** @param {() => Promise<object>} work */
const answered = (work) =>
  work().then((result) => ({ code: 0, text: JSON.stringify(result) }), refusal);

/**
 * Brings the object's tables to the present format. Returns the reason if no store can run there.
 *
 * @param {ObjectState} ctx
 */
function prepare(ctx) {
  try {
    ctx.storage.sql.exec('SELECT 1');
  } catch (cause) {
    return lacksSqlite(cause) ? new Error(NO_SQLITE, { cause }) : /** @type {Error} */ (cause);
  }
  try {
    migrate(ctx);
  } catch (error) {
    return /** @type {Error} */ (error);
  }
  return undefined;
}

export class Store extends DurableObject {
  /** @type {import('./running.js').Parts} */
  #parts;
  #arrivals = new Arrivals();
  #lanes = new Lanes();
  #alarm;
  /** @type {SubclassAlarm | undefined} */
  #subclassAlarm;
  /** @type {Error | undefined} */
  #defect;
  /** @type {Promise<Running> | undefined} */
  #started;
  /**
   * The result of `#started`.
   *
   * @type {Running | undefined}
   */
  #running;
  /**
   * The last restore or deletion in the queue, while any is running or waiting.
   *
   * @type {Promise<unknown> | undefined}
   */
  #replacing;
  #deletions = new Ending();
  /**
   * For each socket, a promise that resolves when its last message has been passed to the running
   * store.
   *
   * @type {WeakMap<WebSocket, Promise<void>>}
   */
  #deliveries = new WeakMap();
  #isInTransaction = watchTransactions(this.ctx.storage);

  /** @param {ObjectState} ctx @param {Record<string, any>} env */
  constructor(ctx, env) {
    super(ctx, env);
    // Migrate now, before the constructor of a subclass can create a table with one of the old
    // names.
    this.#defect = prepare(ctx);
    const [tables, resident] = [tablesOf(ctx), new Resident(ctx.id.toString())];
    this.#alarm = new Alarm(ctx);
    const loop = new EventLoop(ctx);
    const upkeep = new Upkeep(ctx, tables, resident, this.#alarm, loop);
    const registry = new PresenceRegistry(ctx, this.#alarm);
    this.#parts = {
      ctx,
      env,
      tables,
      loop,
      resident,
      upkeep,
      registry,
      rates: new Rates(registry),
      alarm: this.#alarm,
      ending: new Ending(),
      reactionCalls: new ReactionCalls(),
    };
    this.#shareAlarm(ctx);
    if (!this.#subclassAlarm) afterClassFields(this, ctx.storage, () => this.#shareAlarm(ctx));
  }

  /**
   * Gives the subclass an alarm of its own, if it has a handler.
   *
   * @param {ObjectState} ctx
   */
  #shareAlarm(ctx) {
    if (this.alarm === Store.prototype.alarm || typeof this.alarm !== 'function') return;
    const subclass = (this.#subclassAlarm = new SubclassAlarm(ctx, this.#alarm, this.alarm));
    /** @type {Store['alarm']} */
    const alarm = (info) => subclass.ring(this, info, () => this.#ring(info));
    Object.assign(this, { alarm });
  }

  /** @type {import('../index.js').Store['options']} */
  options() {
    return optionsOfVariables(this.env);
  }

  /**
   * @param {Caller} caller
   * @param {string} path
   * @param {string} body
   * @param {{ range?: Uint8Array } | SequenceNumber} [more] the same read in protobuf, or the sequence
   *   number of a write
   */
  kvorumCall(caller, path, body, more = {}) {
    return this.#onTime(caller, mayStartLease(path, body), () => {
      if (!('lane' in more)) return this.#call(caller, path, body, more.range);
      const isRefused = caller.isOwn && this.#isInTransaction();
      const write = () =>
        this.#lanes.run(more, async () =>
          isRefused ? IN_TRANSACTION : this.#call(caller, path, body),
        );
      return this.#arrivals.admit(more, write);
    });
  }

  /**
   * @param {Caller} _
   * @param {SequenceNumber} sequenceNumber identifies a write that had to wait
   */
  kvorumFollowUp(_, sequenceNumber) {
    return this.#arrivals.followUp(sequenceNumber);
  }

  /**
   * Runs a call after the object's clock has caught up, if the call needs the right time, or an
   * earlier call is waiting for it. A call of `ownStore` never waits, because it may come from
   * `blockConcurrencyWhile`, which blocks timers.
   *
   * @template T
   * @param {Caller} caller
   * @param {boolean} needsClock
   * @param {() => Promise<T>} call
   */
  #onTime({ isOwn }, needsClock, call) {
    const { loop, upkeep, resident } = this.#parts;
    if (!isOwn) return needsClock || loop.isCatchingUp ? loop.catchUp().then(call) : call();
    if (!this.#isInTransaction()) upkeep.steps.shareWithCaller();
    upkeep.steps.noteOwnCall();
    loop.restart();
    return resident.useAsOwner(call);
  }

  /**
   * Begins a restore or a deletion in order with the writes of its client. Once it has begun, that
   * client's later writes wait for it in the same way as those of all other clients.
   *
   * @param {Caller} caller
   * @param {SequenceNumber} sequenceNumber
   * @param {() => Promise<import('./calls.js').Answer>} begin
   * @param {{ hasStream?: boolean }} [options]
   */
  #beginAt(caller, sequenceNumber, begin, options) {
    if (!caller.isOwn) this.#parts.upkeep.steps.onEvent();
    const inLane = async () =>
      (await this.#lanes.run(sequenceNumber, async () => ({ answer: begin() }))).answer;
    return this.#onTime(caller, false, () => this.#arrivals.admit(sequenceNumber, inLane, options));
  }

  /**
   * @param {Caller} caller
   * @param {string} path
   * @param {string} body
   * @param {Uint8Array} [range]
   */
  async #call(caller, path, body, range) {
    try {
      if (path === WATCH || path === OBSERVE)
        throw new EtcdError(Code.InvalidArgument, `${path} is a stream, not a call`);
      if (path === PRESENT) throw needsLease('presence needs a WebSocket from the client itself');
      const { ending, reactionCalls } = this.#parts;
      if (this.#deletions.pending) await this.#awaitDeletions(caller);
      const mayWait = ending.pending || reactionCalls.hasOutdated;
      if (mayWait && isWrite(await sharedInstance(loadMember), path, body)) {
        if (caller.isOwn && reactionCalls.isRunning) return OUTDATED_CALL;
        await ending.passed();
      }
      return await this.#event(async () => {
        const running = await this.#run(caller.store);
        // Pass a read in protobuf directly to the member if the caller has no prefix. Such a caller
        // is the Worker itself, whose access needs no check.
        const isDirect = range && caller.prefix === undefined && running.host.runs;
        if (isDirect) return running.services.ask(METHODS.get.grpc, range, caller.user);
        return running.call(caller, path, body);
      }, caller.isOwn);
    } catch (error) {
      return refusal(error);
    }
  }

  /**
   * @param {Caller} caller
   * @param {ReadableStream} file
   * @param {SequenceNumber} sequenceNumber
   * @param {ReplaceOptions} [options]
   */
  kvorumRestore(caller, file, sequenceNumber, options) {
    const restore = () =>
      this.#inTurn((release) =>
        this.#restore(caller.store, fromBackup(this.ctx, file), release, options),
      );
    return this.#beginAt(caller, sequenceNumber, restore, { hasStream: true });
  }

  /**
   * @param {Caller} caller
   * @param {string} from
   * @param {string} moment
   * @param {SequenceNumber} sequenceNumber
   * @param {ReplaceOptions} [options]
   */
  kvorumRestoreArchive(caller, from, moment, sequenceNumber, options) {
    const restore = () => this.#restoreArchive(caller.store, from, moment, options);
    return this.#beginAt(caller, sequenceNumber, restore);
  }

  /**
   * @param {string} store
   * @param {string} from
   * @param {string} moment
   * @param {ReplaceOptions} [options]
   */
  #restoreArchive(store, from, moment, options) {
    return this.#inTurn(async (release) => {
      const { archive } = settingsOf(this.options(from));
      if (!archive) throw noArchive(from);
      const failure = await this.#uploadChanges();
      // Fail if the upload has failed: a revision that is not in the archive would be taken from an
      // earlier history.
      if (failure && from === store && Number(moment) > 0)
        throw new Error(`${failure}; ${NEEDS_UPLOAD}`);
      return this.#restore(store, fromArchive(this.env, archive, from, moment), release, options);
    });
  }

  /**
   * @param {Caller} caller
   * @param {boolean} [onlyIfExists]
   * @param {boolean} [restoresNext] whether a restore of this store follows, which does the upload
   *   itself
   */
  kvorumArchive(caller, onlyIfExists, restoresNext) {
    const { store, isOwn } = caller;
    const upload = async () => {
      if (!settingsOf(this.options(store)).archive) throw noArchive(store);
      if (restoresNext || (onlyIfExists && !readFields(this.ctx))) return {};
      if (!isOwn) this.#parts.upkeep.steps.onEvent();
      return transfer(this.#parts, 'upload', async () => {
        const running = await this.#event(() => this.#run(store), isOwn);
        if (!running.archive) throw noArchive(store);
        running.create();
        return { revision: await running.archive.upload() };
      });
    };
    return this.#onTime(caller, false, () => answered(upload));
  }

  /**
   * @param {Caller} caller
   * @param {SequenceNumber} sequenceNumber
   * @param {ReplaceOptions} [options]
   */
  kvorumDestroy(caller, sequenceNumber, options) {
    return this.#beginAt(caller, sequenceNumber, () => this.#destroy(options));
  }

  /** @param {ReplaceOptions} [options] */
  #destroy(options) {
    const admit = this.#deletions.begin();
    const deleteAll = () => {
      this.#parts.tables.forget();
      return this.#alarm.deleteAll();
    };
    return this.#inTurn(async () => ({
      archiveError: await this.#endHistory(DELETED, deleteAll, options),
    })).finally(admit);
  }

  /**
   * Serves what RPC cannot: sockets, and the lines of a backup.
   *
   * @param {Request} request
   */
  async fetch(request) {
    try {
      const header = request.headers.get(CALLER_HEADER);
      if (!header)
        throw new EtcdError(
          Code.InvalidArgument,
          'reach a store through store(), serveApi() or servePage()',
        );
      /** @type {Caller} */
      const caller = JSON.parse(decodeURIComponent(header));
      const { pathname } = new URL(request.url);
      if (pathname === RELAY) await this.#parts.ending.passed();
      // Watches do not wait for a deletion. A watch may follow a read of the old data, and so must
      // be notified of it.
      else if (pathname !== WATCH) await this.#awaitDeletions(caller);
      const running = await this.#event(() => this.#run(caller.store), caller.isOwn);
      if (request.headers.has('Upgrade')) running.create();
      if (pathname === RELAY && caller.access === 'admin')
        return await running.acceptConsole(request, caller);
      if (request.headers.has('Upgrade')) return acceptSocket(this.ctx, caller, pathname);
      await running.admit(caller, SNAPSHOT, '');
      const headers = { 'Grpc-Metadata-Token': caller.user ?? '' };
      const snapshot = new Request(new URL(SNAPSHOT, request.url), { method: 'POST', headers });
      return await backUp(this.#parts, () => this.#run(caller.store), snapshot);
    } catch (error) {
      return refuse(error);
    }
  }

  /** @param {{ isRetry?: boolean, scheduledTime?: number }} [info] */
  async alarm(info) {
    await (this.#subclassAlarm?.ringStore?.() ?? this.#ring(info));
  }

  /** @param {{ isRetry?: boolean, scheduledTime?: number }} [info] */
  async #ring(info) {
    const { upkeep, resident, registry } = this.#parts;
    const isRetry = Boolean(info?.isRetry);
    upkeep.steps.onEvent();
    resident.touch();
    const isForMember = this.#alarm.onAlarm(isRetry, info?.scheduledTime);
    // A failure is only logged, because `check` has set the next alarm, which tries again.
    const tidied =
      registry.check() &&
      this.#event(async () => (await this.#runIfExists())?.presences.tidy()).catch((error) =>
        console.warn('kvorum: a store deletes the keys of presence later:', error.message),
      );
    if (!isForMember) return void (await tidied);
    return upkeep.alarm(isRetry, async () => {
      if (!this.#replacing && !readFields(this.ctx)) removeIncoming(this.#parts);
      await (await this.#event(() => this.#runIfExists()))?.alarm();
      this.#alarm.onMemberWoken();
      await tidied;
    });
  }

  /** @param {WebSocket} socket @param {string | ArrayBuffer} message */
  async webSocketMessage(socket, message) {
    if (socket.readyState !== WebSocket.OPEN) return;
    let markDelivered = () => {};
    this.#deliveries.set(socket, new Promise((resolve) => (markDelivered = resolve)));
    const onMessage = async () => {
      const running = await this.#runIfExists();
      markDelivered();
      await running?.sockets.onMessage(socket, message);
    };
    try {
      await this.#event(onMessage, isOwnSocket(socket));
    } catch (error) {
      closeSocket(socket, refusal(error));
      markDelivered();
    }
  }

  /** @param {WebSocket} socket */
  async webSocketClose(socket) {
    // Let the socket's last requests finish. A page may write just as it closes, and these writes
    // may still be waiting for memory, the member or the clock.
    await this.#deliveries.get(socket);
    const served = this.#running?.sockets.served(socket);
    if (served) await settlesWithin(served, LAST_REQUESTS_MS);
    closeSocket(socket);
    const keys = presentKeys(socket);
    // Start the member only for a socket that must leave the queue of a lock or an election.
    if ((this.#started && !this.#running?.isLost) || isWaiting(socket)) {
      const end = async () => (await this.#runIfExists())?.sockets.end(socket);
      await this.#event(end, isOwnSocket(socket));
    } else if (keys.length > 0) {
      await this.#alarm.load();
      for (const key of keys) this.#parts.registry.onSocketClose(key);
    }
  }

  /** @param {WebSocket} socket */
  webSocketError(socket) {
    return this.webSocketClose(socket);
  }

  /**
   * Makes a caller from outside the Worker wait for pending deletions. Served now, its `live()`
   * would be ended for good by the deletion.
   *
   * @param {Caller} caller
   */
  async #awaitDeletions({ prefix }) {
    if (prefix !== undefined) await this.#deletions.passed();
  }

  /**
   * Handles an incoming event, once the isolate has memory for it.
   *
   * @template T
   * @param {() => Promise<T>} work
   * @param {boolean} [isOwn] work for `ownStore` neither waits nor renews the CPU time
   */
  #event(work, isOwn) {
    const { upkeep, resident } = this.#parts;
    this.#alarm.renewIfLost();
    if (isOwn) return resident.useAsOwner(work);
    upkeep.steps.onEvent();
    return resident.use(work);
  }

  /**
   * Starts the member unless it runs.
   *
   * @param {string} name
   */
  #run(name) {
    if (this.#running?.isLost) this.#stop();
    if (this.#started) return this.#started;
    // Retry a preparation that has failed, because the platform's errors can be temporary, such as
    // that for a daily limit.
    this.#defect &&= prepare(this.ctx);
    if (this.#defect) throw this.#defect;
    const settings = settingsOf(this.options(name));
    if (!this.#replacing) removeIncoming(this.#parts);
    const started = Running.start(this.#parts, name, settings).then(
      (running) => (this.#running = running),
    );
    started.catch(() => {
      if (this.#started === started) this.#started = undefined;
    });
    this.#started = started;
    return started;
  }

  async #runIfExists() {
    const fields = this.#running?.fields ?? readFields(this.ctx);
    return fields ? this.#run(fields.name) : this.#started;
  }

  #stop() {
    this.#running?.stop();
    this.#running = undefined;
    this.#started = undefined;
  }

  /**
   * Tries to archive all changes, and returns the reason if that fails, also if the store cannot start.
   *
   * @returns {Promise<string | undefined>}
   */
  async #uploadChanges() {
    if (!this.#archiveOptions()) return undefined;
    // Reserve the memory before starting the member, which could be evicted during that wait.
    return transfer(this.#parts, 'upload', async () => {
      const running = await this.#runIfExists().catch((error) => refusal(error).text);
      if (typeof running !== 'object') return running;
      // Force an upload, because the archive may have been configured after the store's last
      // change.
      if ((await running.revision().catch(() => Infinity)) > 1) running.archive?.onChange();
      const failure = await running.archive?.uploadChanges();
      if (!running.isLost) return failure;
      throw new EtcdError(RESTARTED.code, `${RESTARTED.text}; nothing was changed`);
    });
  }

  /**
   * Returns the option `archive` without validating the options, so that an error in another one
   * does not turn the archive off.
   */
  #archiveOptions() {
    const fields = readFields(this.ctx);
    try {
      return fields && this.options(fields.name).archive;
    } catch {
      // `options()` has thrown. A scheduled upload still shows that the store has an archive.
      return fields?.uploadAt ? { required: !fields.isArchiveOptional } : undefined;
    }
  }

  /**
   * Archives the store's data, and then replaces or deletes it. Returns the reason if the archive
   * lacks the last changes.
   *
   * @param {import('./calls.js').Answer} reason
   * @param {() => unknown} work
   * @param {ReplaceOptions} [options]
   */
  async #endHistory(reason, work, { force = false } = {}) {
    const failure = await this.#uploadChanges();
    if (failure && !force && this.#archiveOptions()?.required !== false) {
      throw new Error(
        `kvorum: the store's archive lacks the last changes: ${failure}; nothing was changed. ` +
          'To give up these changes, repeat the call with { force: true }',
      );
    }
    await this.#parts.reactionCalls.endHistory(() => this.#whileStopped(reason, work));
    return failure;
  }

  /**
   * Runs a restore or a deletion after the earlier ones. Writes wait from now on.
   *
   * @param {(release: () => void) => Promise<object>} work may release the writes before it ends
   */
  async #inTurn(work) {
    if (this.#defect && lacksSqlite(this.#defect.cause)) return refusal(this.#defect);
    const release = this.#parts.ending.begin();
    this.#running?.dismissConsoles();
    const answer = Promise.resolve(this.#replacing)
      .then(() => answered(() => work(release)))
      .finally(() => {
        if (this.#replacing === answer) this.#replacing = undefined;
        release();
      });
    this.#replacing = answer;
    return answer;
  }

  /**
   * @param {string} name
   * @param {import('./restore.js').Source} source
   * @param {() => void} release
   * @param {ReplaceOptions} [options]
   */
  async #restore(name, source, release, options) {
    const settings = settingsOf(this.options(name));
    const archiveError = await transfer(this.#parts, 'restore', async () => {
      const replace = await replacement(this.#parts, name, settings, source);
      return this.#endHistory(RESTORED, replace, options).catch((error) => {
        removeIncoming(this.#parts);
        throw error;
      });
    }).finally(() => this.#parts.upkeep.review());
    release();
    const revision = await this.#parts.resident.hold(async () => {
      const running = await this.#run(name);
      // Schedule an upload, so that the newest state in the archive is that of the restored
      // history.
      running.archive?.onChange();
      const restored = await revisionAfterExpiry(running);
      // If this fails, the keys of presence are deleted when the next client arrives, or when their
      // lease expires.
      await settlesWithin(running.presences.dropRestored(), PRESENCE_WAIT_MS);
      return restored;
    });
    // Ignore a failure, because the alarm retries the upload.
    await this.#uploadChanges().catch(() => {});
    return { revision, archiveError };
  }

  /**
   * Stops the member, runs `work` while all other events are blocked, and closes all sockets with
   * `reason`.
   *
   * @param {import('./calls.js').Answer} reason
   * @param {() => unknown} work
   */
  async #whileStopped(reason, work) {
    // Return the error instead of throwing it. Thrown inside `blockConcurrencyWhile`, it would
    // reset the object, and its message would be lost.
    const failure = await this.ctx.blockConcurrencyWhile(async () => {
      await this.#started?.catch(() => undefined);
      this.#stop();
      const error = await (async () => work())().then(
        () => undefined,
        (thrown) => thrown,
      );
      if (!error) this.#defect = undefined;
      this.#parts.upkeep.reset();
      await this.#parts.upkeep.load();
      for (const socket of this.ctx.getWebSockets())
        closeSocket(socket, error ? RESTARTED : reason);
      return error;
    });
    if (failure) throw failure;
  }
}
