// One member of a test: its files, which outlive a crash, and the host and the port of its current
// boot.
//
//   clients ──► Filter ──► Cluster (sessions) ──► Host ──► MemoryFiles

import { Cluster } from '../host/cluster.js';
import { Code, EtcdError } from '../client/error.js';
import { Host } from '../host/host.js';
import { endHost, startHost } from '../host/lifecycle.js';
import { instantiate } from '../generated/kvorum_worker.js';
import { passOn } from '../host/member.js';
import { holdProcess, seededRandom } from '../client/time.js';
import { MEMBER_LIST } from '../http/routes.js';
import { MemoryFiles } from './files.js';
import { Filter } from './filter.js';
import { Leaderless } from './leaderless.js';
import { RootSession } from './root.js';

/** @typedef {import('../host/messages.js').Message} Message */
/** @typedef {import('../host/messages.js').Request} Request */

/**
 * @typedef {object} Settings
 * @property {import('./open.js').Platform} platform
 * @property {WebAssembly.Module} module
 * @property {import('../client/time.js').MemberClock} clock
 * @property {number} [seed]
 * @property {number} [quotaBytes]
 * @property {number} [failoverTimeoutMs] none if failovers are quick
 */

/**
 * The parts of a cluster that all of its members share.
 *
 * @typedef {object} Shared
 * @property {string[]} names
 * @property {import('./filter.js').ClientFaults} faults
 * @property {(name: string) => string | undefined} urlOf
 * @property {() => void} changed is called when a member's report has changed, or it has ended
 */

const REMOVED = 'the member has been permanently removed';

export class Member {
  /** @type {string | undefined} The address for clients, which stays the same in all boots. */
  url;
  isFrozen = false;
  /** Whether the member has learnt that the cluster has removed it. */
  isRemoved = false;
  /** @type {{ role: unknown, leader: string | null, raft: bigint | null } | undefined} */
  report;
  /** @type {{ host: Host, filter: Filter, root: RootSession } | undefined} Set while it runs. */
  boot;

  #settings;
  #shared;
  #files;
  #boots;
  /** @type {Awaited<ReturnType<typeof instantiate>> | undefined} */
  #wasm;
  /** @type {{ dropConnections(): void, close(): Promise<void> } | undefined} */
  #server;

  /**
   * @param {string} name
   * @param {import('./state.js').SavedMember} saved
   * @param {Settings} settings
   * @param {Shared} shared
   */
  constructor(name, { boots, directory }, settings, shared) {
    this.name = name;
    this.leaderless = new Leaderless(settings.clock);
    this.#boots = boots;
    this.#files = new MemoryFiles(directory);
    this.#settings = settings;
    this.#shared = shared;
  }

  /** Whether the member runs, and is not frozen. */
  get isAwake() {
    return this.boot !== undefined && !this.isFrozen;
  }

  /** Does the part of a start that takes real time, so that `start` takes none. */
  async prepare() {
    const { platform, module } = this.#settings;
    this.#wasm ??= await instantiate(module);
    this.#server ??= await platform
      .listen?.(this, this.url ?? 'http://127.0.0.1:0', { unref: true })
      .then(
        (server) => {
          this.url = server.url;
          return server;
        },
        (cause) => {
          const advice = this.url
            ? `end the program that has taken ${this.url}`
            : 'allow this process to listen';
          throw new Error(
            `${this.name} cannot open its port on 127.0.0.1: ${advice}, and try again`,
            { cause },
          );
        },
      );
  }

  start() {
    const wasm = this.#wasm;
    if (!wasm) throw new Error(`${this.name} cannot start before it is prepared`);
    const { clock, seed, quotaBytes } = this.#settings;
    const { names, faults } = this.#shared;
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
    /** @type {{ post(message: Message): void, onmessage?(message: Message): void }} */
    const port = {
      post: (message) => passOn(host, { ...message, token: faults.tokenFor(message.token) }),
    };
    const host = new Host(wasm, options, (/** @type {Message} */ message) => {
      if (this.boot?.host !== host) return;
      if (message.type === 'answer') port.onmessage?.(message);
      else this.#hear(message);
    });
    const filter = new Filter(new Cluster({ hold: holdProcess }, [port]), faults, {
      name: this.name,
      leader: () => this.report?.leader,
    });
    this.boot = { host, filter, root: new RootSession(host) };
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

  /** Ends the member as a power failure does. */
  crash() {
    const { boot } = this;
    this.#server?.close();
    this.#server = undefined;
    if (!boot) return;
    this.boot = undefined;
    this.report = undefined;
    this.isFrozen = false;
    // Take the synced files first, because freeing the member closes its store in good order.
    this.#files = new MemoryFiles(this.#files.synced());
    endHost(boot.host);
    boot.filter.disconnect();
    boot.root.end(this.#refusal());
    this.#changed();
  }

  /** Also frees the memory, because the timer of a client's lease may keep this object alive. */
  close() {
    this.crash();
    this.#wasm = undefined;
    this.#files = new MemoryFiles(new Map());
  }

  freeze() {
    this.boot?.host.freeze();
    this.isFrozen = true;
    this.#changed();
  }

  thaw() {
    this.isFrozen = false;
    this.boot?.host.thaw();
    this.#changed();
  }

  dropConnections() {
    this.#server?.dropConnections();
    this.boot?.filter.disconnect();
  }

  /** @returns {import('./state.js').SavedMember} */
  save() {
    return { boots: this.#boots, directory: this.#files.synced() };
  }

  /** @type {Cluster['call']} */
  async call(path, request, signal, token) {
    if (!this.boot) throw this.#refusal();
    const answer = await this.boot.filter.call(path, request, signal, token);
    const { withClientUrl } = this.#settings.platform;
    return withClientUrl && MEMBER_LIST.test(path)
      ? withClientUrl(answer, this.#shared.urlOf)
      : answer;
  }

  /** @type {Cluster['stream']} */
  stream(path, request, heard, token) {
    if (this.boot) return this.boot.filter.stream(path, request, heard, token);
    heard.lost(this.#refusal());
    return { say() {}, pause() {}, end() {} };
  }

  /** @param {Message} message */
  #hear({ type, report, body, reason }) {
    if (type === 'server') {
      this.boot?.root.hear(body);
    } else if (type === 'report') {
      this.report = report;
      this.#changed();
    } else if (reason?.includes(REMOVED)) {
      this.isRemoved = true;
      this.crash();
    } else if (reason) {
      // The clients would move to another member, and the test would not notice.
      console.warn(`kvorum: ${this.name} has stopped by itself: ${reason}`);
      // A panic leaves the module's memory in an unknown state.
      if (type === 'failed') this.#wasm = undefined;
      this.crash();
    }
  }

  #changed() {
    this.leaderless.note(this.isAwake && !this.report?.leader);
    this.#shared.changed();
  }

  #refusal() {
    return new EtcdError(Code.Unavailable, `connection refused: ${this.name} is down`, {
      unsent: true,
    });
  }
}
