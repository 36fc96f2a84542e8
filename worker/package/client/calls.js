// The calls of one client or namespace: it gives each to the session of the present user, and decodes
// the answer.

import { finishWrites } from './closing.js';
import { checkIncrement } from './counter.js';
import { decode } from './decode.js';
import { Code, EtcdError } from './error.js';
import { keyOf, prefixed } from './keys.js';
import { addPrefixes, stripPrefixes } from './namespace.js';
import { checkOptions, warnOfOptions } from './options.js';
import { withOutcome } from './outcome.js';
import { Session } from './session.js';
import { Users } from './users.js';
import { typedAnswer } from './values.js';

/** @typedef {import('./keys.js').Key} Key */

export const CLOSED = 'this client is closed';
const closed = () => withOutcome(new EtcdError(Code.Canceled, CLOSED), true);

export class Calls {
  #owner;
  #state;

  /** @param {import('./way.js').Way | Users} way @param {import('./time.js').Time} time */
  static on(way, time) {
    if (way instanceof Users) return new Calls(way, '');
    const { guest } = way.capabilities;
    return new Calls({ session: new Session(way, time, undefined, guest?.isInteractive) }, '');
  }

  /** @param {{ session: Session }} owner @param {Key} namespace */
  constructor(owner, namespace, state = { isClosed: false }) {
    this.#owner = owner;
    this.#state = state;
    this.namespace = namespace;
    /** Set if the user can change. */
    this.users = owner instanceof Users ? owner : undefined;
    /** The transport for streams. */
    this.way = this.users ?? owner.session.way;
  }

  get session() {
    return this.#owner.session;
  }

  /** @param {Key} prefix */
  within(prefix) {
    return new Calls(this.#owner, this.namespace + prefix);
  }

  /** Calls that stay with the present user. */
  pinned() {
    return new Calls({ session: this.session }, this.namespace, this.#state);
  }

  /**
   * Refuses further calls. Returns a promise if there are writes to wait for.
   *
   * @param {boolean} endsSession false for a namespace, which shares it
   * @param {AbortSignal} giveUp ends the wait
   */
  close(endsSession, giveUp) {
    this.#state.isClosed = true;
    const finished = finishWrites(this.session, giveUp);
    if (!endsSession) return finished;
    const end = () => this.session.end(closed());
    if (!finished) return end();
    // An interrupted call for a lock may have taken it, so this error has no `notApplied`.
    this.session.beginClosing(new EtcdError(Code.Canceled, CLOSED));
    return finished.then(end);
  }

  /**
   * @param {import('./request.js').Method} method
   * @param {import('./request.js').Request} request
   * @param {import('../index.js').GetOptions<boolean, any> & { coalesce?: boolean }} options
   */
  send(method, request, options) {
    warnOfOptions(method, options);
    const { signal, bytes, as, coalesce } = options;
    const form = { asBytes: bytes, prefixBytes: this.namespace.length };
    const type = request.keys_only ? undefined : as;
    const isRead = method === 'get';
    const call = { method, request, signal, isRead, coalesce: method === 'put' && coalesce };
    return this.#send(call).then((answer) => typedAnswer(decode(method, answer, form), type));
  }

  /** Makes a call in etcd's JSON. @param {string} path @param {object} given @param {AbortSignal | undefined} signal @param {boolean} isRead */
  async json(path, given, signal, isRead) {
    const request = addPrefixes(this.namespace, path, given);
    return stripPrefixes(this.namespace, path, await this.#send({ path, request, signal, isRead }));
  }

  /** @param {import('../index.js').Data} key @param {import('../index.js').IncrementOptions} options */
  async increment(key, options) {
    checkOptions('increment', options, ['by', 'ttl', 'signal']);
    const request = checkIncrement(btoa(prefixed(this.namespace, keyOf(key))), options);
    return this.#send({ path: '/v3/kv/put', request, signal: options.signal, isIncrement: true });
  }

  /** @param {import('./session.js').Call} call */
  #send(call) {
    call.signal?.throwIfAborted();
    if (this.#state.isClosed) throw closed();
    const { session } = this;
    const answer = session.send(call);
    if (!call.isRead || !this.users) return answer;
    // A read that a change of the user has ended is made again, as the new one.
    return answer.catch((error) =>
      session === this.session ? Promise.reject(error) : this.session.send(call),
    );
  }
}
