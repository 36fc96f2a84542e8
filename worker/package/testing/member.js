// One member of a test: its files, which outlive a crash, and the host and the ports of its current
// boot.
//
//   clients ──► Line ──► Interceptor ──► Host ──► MemoryFiles

import { isRemovalKind } from '../client/error-kinds.js';
import { Code, EtcdError } from '../client/error.js';
import { Host } from '../host/host.js';
import { endHost, startHost } from '../host/lifecycle.js';
import { instantiate } from '../generated/kvorum_worker.js';
import { seededRandom } from '../client/time.js';
import { MemoryFiles } from './files.js';
import { Interceptor } from './interceptor.js';

/** @import { MemberClock } from '../client/time.js' */
/** @import { Cluster as Sessions } from '../host/cluster.js' */
/** @import { Message } from '../host/messages.js' */
/** @import { Line } from './line.js' */
/** @import { Lines } from './lines.js' */
/** @import { Platform } from './open.js' */
/** @import { Rules } from './rules.js' */
/** @import { SavedMember } from './state.js' */

/**
 * @typedef {object} Settings
 * @property {Platform} platform
 * @property {WebAssembly.Module} module
 * @property {MemberClock} clock
 * @property {number} [seed]
 * @property {number} [quotaBytes]
 * @property {Rules} rules
 */

/**
 * The parts of a cluster that all of its members share.
 *
 * @typedef {Settings & {
 *   names: string[],
 *   lines: Lines,
 *   changed(): void,
 *   answered(): void,
 * }} Shared `changed` is called when a member's role, leader or links have changed, or it has ended,
 *   and `answered` when a call of the rules has ended.
 */

export class Member {
  isFrozen = false;
  hasLeader = false;
  /**
   * Set while it runs.
   *
   * @type {{ host: Host, interceptor: Interceptor } | undefined}
   */
  boot;

  #index;
  #shared;
  #files;
  #boots;
  /** @type {Awaited<ReturnType<typeof instantiate>> | undefined} */
  #wasm;
  /** @type {Map<Line, { dropConnections(): void, close(): Promise<void> }>} */
  #servers = new Map();

  /**
   * @param {number} index
   * @param {SavedMember} saved
   * @param {Shared} shared
   */
  constructor(index, { boots, directory }, shared) {
    this.name = shared.names[index];
    this.#index = index;
    this.#boots = boots;
    this.#files = new MemoryFiles(directory);
    this.#shared = shared;
  }

  /** Whether the member runs, and is not frozen. */
  get isAwake() {
    return this.boot !== undefined && !this.isFrozen;
  }

  /** Does the part of a start that takes real time, so that `start` takes none. */
  async prepare() {
    this.#wasm ??= await instantiate(this.#shared.module);
    for (const line of this.#shared.lines.withPorts()) await this.listen(line);
  }

  /**
   * Opens the port for a client. Its address stays the same in all boots.
   *
   * @param {Line} line
   */
  async listen(line) {
    const { listen } = this.#shared.platform;
    if (!listen || this.#servers.has(line)) return;
    const url = line.urls.get(this.name);
    try {
      const server = await listen(line.to(this), url ?? 'http://127.0.0.1:0', {
        module: this.#shared.module,
        unref: true,
      });
      line.urls.set(this.name, server.url);
      this.#servers.set(line, server);
    } catch (cause) {
      const advice = url ? `end the program that has taken ${url}` : 'allow this process to listen';
      throw new Error(`${this.name} cannot open its port on 127.0.0.1: ${advice}, and try again`, {
        cause,
      });
    }
  }

  start() {
    const wasm = this.#wasm;
    if (!wasm) throw new Error(`${this.name} cannot start before it is prepared`);
    const { clock, seed, quotaBytes, names, rules } = this.#shared;
    this.#boots += 1;
    // Each boot needs another nonce, also after a saved state is opened with the same seed.
    const bootSeed =
      seed === undefined ? undefined : seededRandom(`${seed} ${this.name} ${this.#boots}`)();
    const options = {
      cluster: 'default',
      member: this.name,
      members: names,
      clock,
      seed: bootSeed,
      quotaBytes,
    };
    const host = new Host(wasm, options, (/** @type {Message} */ message) => {
      if (this.boot?.host === host) this.#onMessage(message);
    });
    rules.boot(this.#index);
    this.boot = { host, interceptor: new Interceptor(this.#index, host, this.#shared) };
    try {
      startHost(host, wasm, this.#files);
    } catch (cause) {
      this.crash();
      throw new Error(
        `${this.name} cannot start: ${cause instanceof Error ? cause.message : cause}`,
        { cause },
      );
    }
  }

  /**
   * Ends the member as a power failure does.
   *
   * @param {string} [reason] if it has stopped by itself
   * @param {Message['kind']} [kind] that of the reason
   */
  crash(reason, kind) {
    const { boot } = this;
    for (const server of this.#servers.values()) server.close();
    this.#servers.clear();
    if (!boot) return;
    this.boot = undefined;
    this.hasLeader = false;
    this.isFrozen = false;
    // Take the synced files first, because freeing the member closes its store in good order.
    this.#files = new MemoryFiles(this.#files.synced());
    endHost(boot.host);
    this.#shared.rules.stop(this.#index, isRemovalKind(kind), reason);
    boot.interceptor.end();
    this.#shared.changed();
    this.#shared.answered();
  }

  /** Also frees the memory, because the timer of a client's lease may keep this object alive. */
  close() {
    this.crash();
    this.#wasm = undefined;
    this.#files = new MemoryFiles(new Map());
  }

  /** @param {boolean} isFrozen */
  freeze(isFrozen) {
    const { clock, rules } = this.#shared;
    this.isFrozen = isFrozen;
    rules.freeze(clock.now(), this.#index, isFrozen);
    this.boot?.host[isFrozen ? 'freeze' : 'thaw']();
    // After a thaw, the member first handles its peers' messages, in a turn that is queued now,
    // and then those of its clients.
    if (isFrozen) this.boot?.interceptor.freeze(true);
    else queueMicrotask(() => this.boot?.interceptor.freeze(this.isFrozen));
    this.#shared.changed();
  }

  dropConnections() {
    for (const server of this.#servers.values()) server.dropConnections();
    this.boot?.interceptor.sessions.disconnect();
  }

  /** @returns {SavedMember} */
  save() {
    return { boots: this.#boots, directory: this.#files.synced() };
  }

  /**
   * Replaces the files of a member that is down.
   *
   * @param {SavedMember} saved
   */
  restore({ directory }) {
    this.#files = new MemoryFiles(directory);
  }

  /** @type {Sessions['call']} */
  call(path, request, signal, token) {
    const sessions = this.boot?.interceptor.sessions;
    return sessions?.call(path, request, signal, token) ?? Promise.reject(this.#refusal());
  }

  /** @type {Sessions['stream']} */
  stream(path, request, listener, token) {
    if (this.boot) return this.boot.interceptor.sessions.stream(path, request, listener, token);
    listener.lost(this.#refusal());
    return { say() {}, pause() {}, end() {} };
  }

  /** @param {Message} message */
  #onMessage({ type, report, session, body, reason, kind }) {
    if (type === 'server') {
      this.boot?.interceptor.reply(session, body);
    } else if (type === 'report') {
      const { clock, rules } = this.#shared;
      this.hasLeader = Boolean(report.leader);
      if (!rules.report(clock.now(), this.#index, report)) return;
      this.boot?.interceptor.flush();
      this.#shared.changed();
    } else if (isRemovalKind(kind)) {
      this.crash(reason, kind);
    } else if (reason) {
      // The clients would move to another member, and the test would not notice.
      console.warn(`kvorum: ${this.name} has stopped by itself: ${reason}`);
      // A panic leaves the module's memory in an unknown state.
      if (type === 'failed') this.#wasm = undefined;
      this.crash(reason);
    }
  }

  #refusal() {
    return new EtcdError(Code.Unavailable, `connection refused: ${this.name} is down`, {
      unsent: true,
    });
  }
}
