/// <reference path="../platform.d.ts" />
// The Durable Object of a store. Its member starts with the first event that needs it.

import { DurableObject } from 'cloudflare:workers';

import { Code, EtcdError } from '../../client/error.js';
import { noArchive } from './archive.js';
import { CALLER_HEADER, OBSERVE, RELAY, SNAPSHOT, WATCH, refusal } from './calls.js';
import { optionsOfVariables, settingsOf } from './options.js';
import { newFields, readFields, writeFields } from './record.js';
import { fromArchive, fromBackup, removeIncoming, replacement } from './restore.js';
import { Running } from './running.js';
import { confineRequest } from './scope.js';
import { refuse } from './serve.js';
import { acceptSocket, closeSocket, isWaiting } from './sockets.js';

/** @typedef {import('./calls.js').Caller} Caller */

// After the first code `live()` reads its keys again, and after the second one it ends.
const RESTORED = {
  code: Code.OutOfRange,
  text: 'kvorum: the store was restored, and has another history now',
};
const DELETED = { code: Code.NotFound, text: 'kvorum: the store was deleted' };
const RESTARTED = { code: Code.Unavailable, text: 'kvorum: the store has restarted' };

/** @param {() => Promise<object>} work */
const answered = (work) =>
  work().then((result) => ({ code: 0, text: JSON.stringify(result) }), refusal);

export class Store extends DurableObject {
  /** @type {Promise<Running> | undefined} */
  #started;
  /** @type {Promise<unknown> | undefined} The last of the restores and deletions that run or wait. */
  #replacing;

  /** @type {import('../index.js').Store['options']} */
  options() {
    return optionsOfVariables(this.env);
  }

  /** @param {Caller} caller @param {string} path @param {string} body */
  async kvorumCall(caller, path, body) {
    try {
      if (path === WATCH || path === OBSERVE)
        throw new EtcdError(Code.InvalidArgument, `${path} is a stream, not a call`);
      return await (await this.#run(caller.store)).call(caller, path, body);
    } catch (error) {
      return refusal(error);
    }
  }

  /** @param {Caller} caller @param {ReadableStream} file */
  kvorumRestore({ store }, file) {
    return this.#inTurn(() => this.#restore(store, fromBackup(this.ctx, file)));
  }

  /** @param {Caller} caller @param {string} from @param {string} moment */
  kvorumRestoreArchive({ store }, from, moment) {
    return this.#inTurn(async () => {
      const { archive } = settingsOf(this.options(from));
      if (!archive) throw noArchive(from);
      await this.#uploadChanges();
      return this.#restore(store, fromArchive(this.env, archive, from, moment));
    });
  }

  /** @param {Caller} caller */
  kvorumArchive({ store }) {
    return answered(async () => {
      const { archive } = await this.#run(store);
      if (!archive) throw noArchive(store);
      return { revision: await archive.upload() };
    });
  }

  kvorumDestroy() {
    return this.#inTurn(async () => {
      await this.#uploadChanges();
      await this.#whileStopped(DELETED, () =>
        Promise.all([this.ctx.storage.deleteAlarm(), this.ctx.storage.deleteAll()]),
      );
      return {};
    });
  }

  /** Serves what RPC cannot: sockets, and the lines of a backup. @param {Request} request */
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
      const running = await this.#run(caller.store);
      if (pathname === RELAY && caller.access === 'admin')
        return await running.acceptConsole(request, caller);
      if (request.headers.has('Upgrade')) return acceptSocket(this.ctx, caller, pathname);
      await confineRequest(caller, SNAPSHOT, '', running.fields.secret);
      const headers = { 'Grpc-Metadata-Token': caller.user ?? '' };
      return await running.services.fetch(
        new Request(new URL(SNAPSHOT, request.url), { method: 'POST', headers }),
      );
    } catch (error) {
      return refuse(error);
    }
  }

  async alarm() {
    await (await this.#runIfExists())?.alarm();
  }

  /** @param {WebSocket} socket @param {string | ArrayBuffer} message */
  async webSocketMessage(socket, message) {
    try {
      await (await this.#runIfExists())?.sockets.hear(socket, message);
    } catch (error) {
      closeSocket(socket, refusal(error));
    }
  }

  /** @param {WebSocket} socket */
  async webSocketClose(socket) {
    closeSocket(socket);
    // A watcher that leaves does not wake the member.
    if (this.#started || isWaiting(socket)) await (await this.#runIfExists())?.sockets.end(socket);
  }

  /** @param {WebSocket} socket */
  webSocketError(socket) {
    return this.webSocketClose(socket);
  }

  /** Starts the member unless it runs, and creates the store unless it exists. @param {string} name */
  #run(name) {
    if (this.#started) return this.#started;
    const settings = settingsOf(this.options(name));
    const fields = readFields(this.ctx) ?? writeFields(this.ctx, newFields(name));
    if (!this.#replacing) removeIncoming(this.ctx);
    const started = Running.start(this.ctx, this.env, fields, settings);
    started.catch(() => {
      if (this.#started === started) this.#started = undefined;
    });
    this.#started = started;
    return started;
  }

  async #runIfExists() {
    if (this.#started) return this.#started;
    const fields = readFields(this.ctx);
    return fields && this.#run(fields.name);
  }

  /** Tries to archive the last changes of data that is about to go. A store that cannot start can still go. */
  async #uploadChanges() {
    if (!readFields(this.ctx)?.uploadAt) return;
    await (await this.#runIfExists().catch(() => undefined))?.archive?.uploadChanges();
  }

  /** Runs a restore or a deletion after the earlier ones. @param {() => Promise<object>} work */
  #inTurn(work) {
    const answer = Promise.resolve(this.#replacing)
      .then(() => answered(work))
      .finally(() => {
        if (this.#replacing === answer) this.#replacing = undefined;
      });
    this.#replacing = answer;
    return answer;
  }

  /** @param {string} name @param {import('./restore.js').Source} source */
  async #restore(name, source) {
    const replace = await replacement(this.ctx, name, settingsOf(this.options(name)), source);
    await this.#uploadChanges();
    await this.#whileStopped(RESTORED, replace);
    const running = await this.#run(name);
    const revision = await running.revision();
    // From now on the newest moment in the archive is of the restored history.
    running.archive?.noteChange();
    await running.archive?.uploadChanges();
    return { revision };
  }

  /**
   * Stops the member, does the work before any other event, and tells all sockets about it.
   *
   * @param {import('./calls.js').Answer} news
   * @param {() => unknown} work
   */
  async #whileStopped(news, work) {
    // An error within `blockConcurrencyWhile` would reset the object, and lose its text.
    const failure = await this.ctx.blockConcurrencyWhile(async () => {
      (await this.#started?.catch(() => undefined))?.stop();
      this.#started = undefined;
      const error = await (async () => work())().then(
        () => undefined,
        (thrown) => thrown,
      );
      for (const socket of this.ctx.getWebSockets()) closeSocket(socket, error ? RESTARTED : news);
      return error;
    });
    if (failure) throw failure;
  }
}
