/// <reference path="../platform.d.ts" />
// The Durable Object of a store. It receives all events of the platform: calls by RPC, requests,
// alarms, and the events of sockets. starter.js starts the member with the first event that needs
// it, and histories.js runs restores and deletions.

import { DurableObject } from 'cloudflare:workers';

import { METHODS } from '../../client/encode.js';
import { Code, EtcdError } from '../../client/error.js';
import { PRESENT } from '../../client/presence.js';
import { EventLoop } from '../object/event-loop.js';
import { sharedInstance } from '../object/instances.js';
import { loadMember } from '../object/modules.js';
import { settlesWithin } from '../object/timeout.js';
import { Alarm } from './alarm.js';
import { noArchive } from './archive.js';
import { Arrivals } from './arrivals.js';
import {
  CALLER_HEADER,
  OBSERVE,
  RELAY,
  SNAPSHOT,
  WATCH,
  answered,
  mayStartLease,
  refusal,
} from './calls.js';
import { afterClassFields } from './class-fields.js';
import { isWrite } from './effect.js';
import { Ending } from './ending.js';
import { Histories } from './histories.js';
import { Lanes } from './lanes.js';
import { Rates } from './limits.js';
import { optionsOfVariables, overVariables, settingsOf } from './options.js';
import { Resident } from './memory.js';
import { needsLease } from './presence.js';
import { OUTDATED_CALL, ReactionCalls } from './reaction-calls.js';
import { readFields, tablesOf } from './record.js';
import { removeIncoming } from './restore.js';
import { PresenceRegistry, presentKeys } from './presence-registry.js';
import { refuse } from './serve.js';
import { refuseSkipped } from './skipped-revisions.js';
import { acceptSocket, closeSocket, isOwnSocket, isWaiting } from './sockets.js';
import { Starter, prepare } from './starter.js';
import { SubclassAlarm } from './subclass-alarm.js';
import { IN_TRANSACTION, watchTransactions } from './transactions.js';
import { backUp, transfer } from './transfers.js';
import { Upkeep } from './upkeep.js';

/** @import { ReplaceOptions, RestoreOptions } from '../index.js' */
/** @import { Answer, Caller } from './calls.js' */
/** @import { Parts } from './running.js' */
/** @import { SequenceNumber } from './sequence.js' */
/** @import { Application } from './starter.js' */

/** How long a closed socket's remaining requests get to finish. */
const LAST_REQUESTS_MS = 2000;

export class Store extends DurableObject {
  /** @type {Parts} */
  #parts;
  #arrivals = new Arrivals();
  #lanes = new Lanes();
  #alarm;
  /** @type {SubclassAlarm | undefined} */
  #subclassAlarm;
  /** @type {Starter} */
  #starter;
  /** @type {Histories} */
  #histories;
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
    const defect = prepare(ctx);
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
    /** @type {Application} */
    const application = { options: (name) => this.#optionsOf(name), env: () => this.env };
    this.#starter = new Starter(this.#parts, application, defect, () => this.#histories.isBusy);
    this.#histories = new Histories(this.#parts, application, this.#starter);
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

  /** @param {string} name */
  #optionsOf(name) {
    return overVariables(this.options(name), this.env);
  }

  /**
   * @param {Caller} caller
   * @param {string} path
   * @param {string} body
   * @param {{ range?: Uint8Array } | SequenceNumber} [more] a read in protobuf in place of `body`,
   *   or the sequence number of a write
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
    upkeep.steps.onOwnCall();
    loop.restart();
    return resident.useAsOwner(call);
  }

  /**
   * Begins a restore or a deletion in order with the writes of its client. Once it has begun, that
   * client's later writes wait for it in the same way as those of all other clients.
   *
   * @param {Caller} caller
   * @param {SequenceNumber} sequenceNumber
   * @param {() => Promise<Answer>} begin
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
      if (this.#histories.isDeleting) await this.#histories.awaitDeletions(caller);
      const mayWait = ending.pending || reactionCalls.hasOutdated;
      if (mayWait && isWrite(await sharedInstance(loadMember), path, body)) {
        if (caller.isOwn && reactionCalls.isRunning) return OUTDATED_CALL;
        await ending.passed();
      }
      return await this.#event(async () => {
        const running = await this.#starter.run(caller.store);
        // Pass a read in protobuf directly to the member if the caller has no prefix. Such a caller
        // is the Worker itself, whose access needs no check.
        const isDirect = range && caller.prefix === undefined && running.host.runs;
        if (!isDirect) return running.call(caller, path, body);
        refuseSkipped(running.fields.skipped, path, range);
        return running.services.ask(METHODS.get.grpc, range, caller.user);
      }, caller.isOwn);
    } catch (error) {
      return refusal(error);
    }
  }

  /**
   * @param {Caller} caller
   * @param {ReadableStream} file
   * @param {SequenceNumber} sequenceNumber
   * @param {RestoreOptions} [options]
   */
  kvorumRestore(caller, file, sequenceNumber, options) {
    const restore = () => this.#histories.restoreBackup(caller.store, file, options);
    return this.#beginAt(caller, sequenceNumber, restore, { hasStream: true });
  }

  /**
   * @param {Caller} caller
   * @param {string} from
   * @param {string} moment
   * @param {SequenceNumber} sequenceNumber
   * @param {RestoreOptions} [options]
   */
  kvorumRestoreArchive(caller, from, moment, sequenceNumber, options) {
    const restore = () => this.#histories.restoreArchive(caller.store, from, moment, options);
    return this.#beginAt(caller, sequenceNumber, restore);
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
      if (!settingsOf(this.#optionsOf(store)).archive) throw noArchive(store);
      if (restoresNext || (onlyIfExists && !readFields(this.ctx))) return {};
      if (!isOwn) this.#parts.upkeep.steps.onEvent();
      return transfer(this.#parts, 'upload', async () => {
        const running = await this.#event(() => this.#starter.run(store), isOwn);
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
    return this.#beginAt(caller, sequenceNumber, () => this.#histories.destroy(options));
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
      else if (pathname !== WATCH) await this.#histories.awaitDeletions(caller);
      const running = await this.#event(() => this.#starter.run(caller.store), caller.isOwn);
      if (request.headers.has('Upgrade')) running.create();
      if (pathname === RELAY && caller.access === 'admin')
        return await running.acceptConsole(request, caller);
      if (request.headers.has('Upgrade')) return acceptSocket(this.ctx, caller, pathname);
      await running.admit(caller, SNAPSHOT, '');
      const headers = { 'Grpc-Metadata-Token': caller.user ?? '' };
      const snapshot = new Request(new URL(SNAPSHOT, request.url), { method: 'POST', headers });
      return await backUp(this.#parts, () => this.#starter.run(caller.store), snapshot);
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
      this.#event(async () => (await this.#starter.runIfExists())?.presences.tidy()).catch(
        (error) =>
          console.warn('kvorum: a store deletes the keys of presence later:', error.message),
      );
    if (!isForMember) return void (await tidied);
    return upkeep.alarm(isRetry, async () => {
      if (!this.#histories.isBusy && !readFields(this.ctx)) removeIncoming(this.#parts);
      await (await this.#event(() => this.#starter.runIfExists()))?.alarm();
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
      const running = await this.#starter.runIfExists();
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
    const served = this.#starter.running?.sockets.served(socket);
    if (served) await settlesWithin(served, LAST_REQUESTS_MS);
    closeSocket(socket);
    const keys = presentKeys(socket);
    // Start the member only for a socket that must leave the queue of a lock or an election.
    if (this.#starter.isStarted || isWaiting(socket)) {
      const end = async () => (await this.#starter.runIfExists())?.sockets.end(socket);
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
}
