// A cluster that fails on command. testing.d.ts says what each fault does. This file checks the types
// of arguments, and puts each fault into the words that the rules take.

import { checkLogin } from '../client/access.js';
import { toBytes } from '../client/bytes.js';
import { Client } from '../client/client.js';
import { loggedIn } from '../client/login.js';
import { LOGIN } from '../client/known-options.js';
import { TEXT } from '../client/option-types.js';
import { checkOptions, shown } from '../client/options.js';
import { concat } from '../client/protobuf.js';
import { clientTime, holdProcess } from '../client/time.js';
import { keepUnproxied } from '../client/unproxied.js';
import { Connection } from './connection.js';
import { noLeaseId } from './refusals.js';
import { encodeState } from './state.js';

/** @import { ClusterOptions, TestCluster as Shown } from '../testing.js' */
/** @import { Line } from './line.js' */
/** @import { Members } from './members.js' */

// A longer delay is as good as a cut.
const DELAY_MAX_MS = 60_000;

export class TestCluster {
  static {
    keepUnproxied(this, 'TestCluster');
  }

  #members;
  #options;
  /**
   * The line of each client in this process.
   *
   * @type {Map<unknown, Line>}
   */
  #clients = new Map();
  #clientCount = 0;
  /**
   * The fault that was asked for last.
   *
   * @type {Promise<unknown>}
   */
  #last = Promise.resolve();

  /**
   * @param {Members} members which have started
   * @param {ClusterOptions} options
   */
  constructor(members, options) {
    this.#members = members;
    this.#options = options;
    this.client = this.connect();
    const { urls } = members.lines.common;
    this.members = members.all.map(({ name }) => ({
      name,
      url: urls.get(name),
      client: this.connect({ member: name }),
    }));
    this.endpoints = this.members.flatMap(({ url }) => url ?? []);
  }

  /** @type {Shown['connect']} */
  connect(options = {}) {
    checkOptions('connect', options, { ...LOGIN, member: TEXT, token: TEXT });
    const members = this.#members;
    members.checkOpen();
    const only = members.all.find(({ name }) => name === options.member);
    if (options.member !== undefined && !only) {
      const names = members.all.map(({ name }) => name).join(', ');
      throw new RangeError(
        `a client cannot connect to ${JSON.stringify(options.member)}: use one of ${names}`,
      );
    }
    const { clock, seed } = this.#options;
    const login =
      checkLogin(options) ?? (options.token === undefined ? checkLogin(this.#options) : undefined);
    const pick = () => only ?? members.preferred();
    const onStall = only ? undefined : members.onStall.bind(members);
    this.#clientCount += 1;
    const line = members.lines.add(`${this.#clientCount} of this process`);
    const forget = () => this.#clients.delete(client) && members.lines.remove(line);
    const connection = new Connection(line, pick, forget, onStall);
    const time = clientTime(
      /** @type {any} */ (clock),
      seed === undefined ? seed : `${seed} ${this.#clientCount}`,
    );
    const transport = loggedIn(connection, login, options.token);
    const client = /** @type {Client & import('../index.js').Client} */ (
      new Client(transport, undefined, time)
    );
    this.#clients.set(client, line);
    return client;
  }

  /** @type {Shown['endpointsFor']} */
  async endpointsFor(name) {
    return this.#cause(`client ${checkedName(name)}`);
  }

  /** @type {Shown['member']} */
  async member(name) {
    const word = this.#word(name);
    const isRole = word === 'leader' || word === 'follower';
    const lookup = isRole ? this.#cause(word) : this.#inTurn(() => [word]);
    const [found] = await lookup.finally(() => this.#members.yieldInLoop());
    return this.members[this.#members.all.findIndex((member) => member.name === found)];
  }

  /** @type {Shown['fault']} */
  async fault(words) {
    return this.#cause(toBytes(words).slice(), { isInWords: true });
  }

  /** @type {Shown['crash']} */
  crash(name) {
    return this.#toMember('crash', name);
  }

  /** @type {Shown['restart']} */
  restart(name) {
    return this.#toMember('restart', name);
  }

  /** @type {Shown['freeze']} */
  freeze(name) {
    return this.#toMember('freeze', name);
  }

  /** @type {Shown['thaw']} */
  thaw(name) {
    return this.#toMember('thaw', name);
  }

  /** @type {Shown['isolate']} */
  async isolate(name) {
    if (this.members.length > 1) return this.#toMember('isolate', name);
    throw new RangeError(
      'there is nobody to isolate m1 from: the cluster has one member, so freeze or crash it',
    );
  }

  /** @type {Shown['split']} */
  async split(...names) {
    if (names.length === 0) throw new RangeError('a split needs members on both sides: name some');
    return this.#cause(`split ${names.map((name) => this.#word(name)).join(' ')}`);
  }

  /**
   * @param {number} ms
   * @param {string} [name]
   */
  async slow(ms, name) {
    return this.#toAllOrMember(`slow ${duration('slow', ms)}`, name);
  }

  /** @type {Shown['cutClient']} */
  async cutClient(client) {
    if (typeof client === 'string') {
      await this.#cause(`cut-client ${checkedName(client)}`);
      return;
    }
    const line = this.#clients.get(client);
    if (client !== undefined && !line) {
      throw new TypeError(
        `cutClient takes an open client of this cluster, or a name that endpointsFor has got, and not ${shown(client)}`,
      );
    }
    await this.#cause('cut-client', { line });
  }

  async heal() {
    await this.#cause('heal');
  }

  loseMajority() {
    return this.#cause('lose-majority');
  }

  async recover() {
    await this.#cause('recover');
  }

  /** @type {Shown['expireLease']} */
  async expireLease(lease) {
    await this.#cause(`expire-lease ${leaseWord(lease)}`);
  }

  /** @type {Shown['compact']} */
  async compact(ms) {
    // As a callback, as in `then`, the method gets arguments that are no delay.
    const words = `compact ${duration('compact', typeof ms === 'number' ? ms : 0)}`;
    return this.#inTurn(async () => {
      await this.#members.cause(words);
      return this.#members.rules.compacted();
    });
  }

  async endTokens() {
    await this.#cause('end-tokens');
  }

  /** @param {string} [name] */
  dropConnections(name) {
    return this.#toAllOrMember('drop-connections', name);
  }

  async noSpace() {
    await this.#cause('no-space');
  }

  /** @type {Shown['loseAnswer']} */
  async loseAnswer(key) {
    const bytes = toBytes(key);
    if (bytes.length === 0) throw new RangeError('loseAnswer needs a key, and this one is empty');
    // The rules drop the end of a line, which must not be that of the key.
    await this.#cause(concat([toBytes('lose-answer '), bytes, toBytes('\r\n')]));
  }

  async loseNextAnswer() {
    await this.#cause('lose-next-answer');
  }

  save() {
    return this.#inTurn(async () => {
      await this.#members.cause('save');
      return encodeState(this.#members.saved);
    });
  }

  async rewind() {
    await this.#cause('rewind');
  }

  report() {
    return this.#members.rules.summary();
  }

  async close() {
    const closing = [...this.#clients.keys()].map((client) => Client.abandon(client));
    this.#members.close();
    await Promise.all([...closing, this.#last]);
  }

  async [Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose')]() {
    await this.close();
  }

  /** @param {string} words @param {string} name */
  async #toMember(words, name) {
    const [picked] = await this.#cause(`${words} ${this.#word(name)}`);
    return picked;
  }

  /** @param {string} words @param {string} [name] */
  async #toAllOrMember(words, name) {
    return name === undefined ? void (await this.#cause(words)) : this.#toMember(words, name);
  }

  /** @param {any} name */
  #word(name) {
    const names = this.members.map((member) => member.name);
    if ([...names, 'leader', 'follower'].includes(name)) return /** @type {string} */ (name);
    throw new RangeError(
      `there is no member ${JSON.stringify(name)}: use ${names.join(', ')}, leader or follower`,
    );
  }

  /** @type {Members['cause']} */
  #cause(words, options) {
    return this.#inTurn(() => this.#members.cause(words, options));
  }

  /**
   * Runs `work` after all that was asked for before, so that `leader` has one meaning during it.
   *
   * @template T
   * @param {() => T | Promise<T>} work
   * @returns {Promise<T>}
   */
  #inTurn(work) {
    const release = holdProcess();
    const result = this.#last.then(() => {
      this.#members.checkOpen();
      return work();
    });
    this.#last = result.then(release, release);
    // The line above counts as a handler. A failure that nobody awaits must still be reported.
    return result.then((value) => value);
  }
}

/** @param {string} method @param {unknown} ms */
function duration(method, ms) {
  if (typeof ms === 'number' && ms >= 0 && ms <= DELAY_MAX_MS) return `${Math.ceil(ms)}ms`;
  throw new RangeError(
    `${method} takes a delay of 0 to ${DELAY_MAX_MS} milliseconds first, and not ${shown(ms)}`,
  );
}

/** @param {unknown} name */
function checkedName(name) {
  if (typeof name === 'string' && /^\S+$/.test(name)) return name;
  throw new TypeError(`the name of a client is one word, and not ${shown(name)}`);
}

/**
 * The word for a lease or its id. Only a string may have two readings.
 *
 * @param {any} lease
 */
function leaseWord(lease) {
  const id = lease?.id ?? lease;
  if (typeof lease === 'string' && /^\S+$/.test(lease)) return lease;
  const isExact = typeof id === 'bigint' || Number.isSafeInteger(id) || typeof id === 'string';
  if (!isExact || !/^-?\d+$/.test(`${id}`)) throw noLeaseId(`${shown(id)} is neither`);
  return `0x${BigInt(id).toString(16)}`;
}
