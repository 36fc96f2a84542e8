// A store while it is awake: its member, and the alarm that wakes it again.

import { Code, EtcdError } from '../../client/error.js';
import { hostWithServices } from '../object/hosting.js';
import { Archive } from './archive.js';
import { resultOf } from './calls.js';
import { confineAnswer, confineRequest } from './scope.js';
import { endHost, startHost } from '../../host/lifecycle.js';
import { Consoles } from '../object/consoles.js';
import { SqlFiles } from '../object/files.js';
import { sharedInstance } from '../object/instances.js';
import { loadMember } from '../object/modules.js';
import { Sockets } from './sockets.js';

/** @typedef {import('./calls.js').Caller} Caller */
/** @typedef {import('./options.js').Settings} Settings */
/** @typedef {import('./record.js').Fields} Fields */

/** A database may have 10 GB, and one that is full could not even say so. */
const DATABASE_BYTES = 9e9;
/** The session of all calls in `Services`. */
const CALLS = 1;
const STOPPED = { code: Code.Unavailable, text: 'kvorum: the store is being restored or deleted' };
/** The calls that may change what an archive holds. */
const WRITES =
  /\/(put|deleterange|txn|compaction|grant|revoke|unlock|proclaim|resign|add|delete|changepw|enable|disable)$/;

/** @param {ObjectState} ctx */
export const openFiles = (ctx) => new SqlFiles(ctx.storage.sql, DATABASE_BYTES);

/** @param {Fields} fields @param {Settings} settings */
export const memberOptions = ({ token }, { limits, archive }) => ({
  cluster: 'default',
  member: '1',
  members: ['1'],
  token,
  sleeps: true,
  lowMemory: true,
  archives: Boolean(archive),
  ...limits,
});

export class Running {
  /** @type {Archive | undefined} */
  archive;
  /** @type {number | null} The time of the object's alarm. */
  #alarmAt;
  /** @type {Promise<Consoles> | undefined} */
  #consoles;
  /** @type {Set<(error: Error) => void>} Who must hear if the member stops. */
  #dependents = new Set();

  /**
   * @param {ObjectState} ctx
   * @param {Record<string, any>} env
   * @param {Fields} fields
   * @param {Settings} settings
   */
  static async start(ctx, env, fields, settings) {
    const wasm = await sharedInstance(loadMember);
    return new Running(ctx, env, fields, settings, wasm, await ctx.storage.getAlarm());
  }

  /**
   * @param {ObjectState} ctx
   * @param {Record<string, any>} env
   * @param {Fields} fields
   * @param {Settings} settings
   * @param {Awaited<ReturnType<typeof loadMember>>} wasm
   * @param {number | null} alarmAt
   */
  constructor(ctx, env, fields, settings, wasm, alarmAt) {
    this.ctx = ctx;
    this.env = env;
    this.fields = fields;
    this.#alarmAt = alarmAt;
    const files = openFiles(ctx);
    const options = { ...memberOptions(fields, settings), files };
    const { host, services } = hostWithServices(wasm, options, (message) => this.#tell(message));
    this.host = host;
    this.services = services;
    /** @type {Sockets} */
    this.sockets = new Sockets(this);
    startHost(host, wasm, files);
    if (settings.archive) this.archive = new Archive(this, settings.archive);
    this.sockets.resume();
  }

  /** Answers a call, if the caller may make it. @param {Caller} caller @param {string} path @param {string} body */
  async call(caller, path, body) {
    const request = await confineRequest(caller, path, body, this.fields.secret);
    return confineAnswer(caller, path, await this.ask(path, request, caller.user));
  }

  /**
   * Answers a call without a check.
   *
   * @param {string} path
   * @param {string} body
   * @param {string} [user]
   * @returns {Promise<import('./calls.js').Answer>}
   */
  async ask(path, body, user) {
    if (!this.host.runs) return STOPPED;
    if (
      !WRITES.test(path) ||
      (path.endsWith('/txn') && !/put|delete/i.test(body) && !body.includes('\\'))
    ) {
      return this.services.ask(path, body, user);
    }
    // The upload's alarm must be durable with the write; and an upload that begins meanwhile may miss it.
    this.archive?.noteChange();
    const answer = await this.services.ask(path, body, user);
    this.archive?.noteChange();
    this.sockets.noteChange();
    return answer;
  }

  async revision() {
    return Number(resultOf(await this.ask('/v3/maintenance/status', '{}')).header.revision);
  }

  /** Does what the alarm was set for. */
  async alarm() {
    this.#alarmAt = null;
    await this.host.wake();
    await this.#noteChange();
    this.archive?.uploadIfDue();
    this.setAlarm();
  }

  /** Each change of the alarm is a written row, so one that is too early stays. */
  setAlarm() {
    const { alarmAt, runs } = this.host;
    if (!runs) return;
    const at = Math.min(alarmAt ?? Infinity, (this.archive && this.fields.uploadAt) ?? Infinity);
    if (at < (this.#alarmAt ?? Infinity)) {
      this.#alarmAt = at;
      this.ctx.storage.setAlarm(at);
    } else if (at === Infinity && alarmAt === null && this.#alarmAt !== null) {
      this.#alarmAt = null;
      this.ctx.storage.deleteAlarm();
    }
  }

  /** Accepts the socket of Kvorum's page, until the caller's token ends. @param {Request} request @param {Caller} caller */
  async acceptConsole(request, { expires }) {
    this.#consoles ??= Consoles.open(this.host, new URL('/', request.url).href, () => {
      this.#consoles = undefined;
    });
    return (await this.#consoles).accept(request, expires);
  }

  /**
   * Lets work fail when the member stops, because it may wait for the member.
   *
   * @template T
   * @param {Promise<T>} work
   * @returns {Promise<T>}
   */
  unlessStopped(work) {
    return new Promise((resolve, reject) => {
      work.then(resolve, reject).finally(() => this.#dependents.delete(reject));
      if (this.host.runs) this.#dependents.add(reject);
      else reject(new EtcdError(STOPPED.code, STOPPED.text));
    });
  }

  stop() {
    this.sockets.stop();
    endHost(this.host);
    this.services.hear({ session: CALLS, id: 0, bytes: undefined, ...STOPPED });
    for (const reject of this.#dependents) reject(new EtcdError(STOPPED.code, STOPPED.text));
    this.#consoles?.then((consoles) => consoles.close());
  }

  /** @param {any} message */
  #tell(message) {
    switch (message.type) {
      case 'alarm':
        this.setAlarm();
        this.#noteChange();
        break;
      case 'report':
        // The page writes past `ask`.
        if (this.#consoles) this.#noteChange();
        break;
      case 'halted':
      case 'failed':
        // The next call starts the member from what is durable.
        console.error(`kvorum: store ${JSON.stringify(this.fields.name)}:`, message.reason);
        this.ctx.abort(message.reason);
        break;
      case 'torn':
        console.warn(`kvorum: store ${JSON.stringify(this.fields.name)}:`, message.words);
        break;
    }
  }

  /** The store may have changed without a call, for example because a lease has ended. */
  async #noteChange() {
    this.sockets.noteChange();
    this.archive?.noteRevision(await this.revision().catch(() => 0));
  }
}
