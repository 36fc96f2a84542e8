// The way between one client and the members, which `cutClient` cuts. As with TCP, nothing is lost: all
// that was held back passes when the line is healed.

import { MEMBER_LIST } from '../http/routes.js';

/** @import { StreamListener } from '../client/transport.js' */
/** @import { Request } from '../host/messages.js' */
/** @import { Interceptor } from './interceptor.js' */
/** @import { Member } from './member.js' */

/** @typedef {[path: string, request: Request, signal?: AbortSignal, token?: string]} Call */
/** @typedef {[path: string, request: Request | undefined, listener: StreamListener, token?: string]} Stream */

export class Line {
  /** Whether the client has made a request. */
  isUsed = false;
  /**
   * The client's address of each member, if it is in another process.
   *
   * @type {Map<string, string>}
   */
  urls = new Map();

  #withUrls;
  /**
   * Set while the line is cut.
   *
   * @type {Array<() => void> | undefined}
   */
  #held;

  /**
   * @param {string} name
   * @param {(list: any) => any} withUrls puts the client's addresses into a member list
   */
  constructor(name, withUrls) {
    this.name = name;
    this.#withUrls = withUrls;
  }

  get isCut() {
    return this.#held !== undefined;
  }

  cut() {
    this.#held ??= [];
  }

  heal() {
    const held = this.#held ?? [];
    this.#held = undefined;
    for (const go of held) go();
  }

  /**
   * The member as this client reaches it, in the form that `listen` takes.
   *
   * @param {Member} member
   */
  to(member) {
    return {
      /** @param {Call} args */
      call: (...args) => this.#call(member, ...args),
      /** @param {Stream} args */
      stream: (...args) => this.#stream(member, ...args),
      leaderless: {
        /** @type {Interceptor['requireLeader']} */
        require: (isStream, refuse) =>
          member.boot?.interceptor.requireLeader(isStream, (error) =>
            this.#pass(() => refuse(error)),
          ) ?? (() => {}),
      },
    };
  }

  /**
   * @param {Member} member
   * @param {Call} call
   */
  #call(member, ...[path, request, signal, token]) {
    this.isUsed = true;
    return new Promise((resolve, reject) => {
      const atMember = new AbortController();
      const abort = () => {
        reject(signal?.reason);
        this.#pass(() => atMember.abort(signal?.reason));
      };
      signal?.addEventListener('abort', abort);
      const end = (/** @type {() => void} */ settle) =>
        this.#pass(() => {
          signal?.removeEventListener('abort', abort);
          settle();
        });
      this.#pass(() => {
        if (signal?.aborted) return reject(signal.reason);
        member.call(path, request, atMember.signal, token).then(
          (answer) => end(() => resolve(MEMBER_LIST.test(path) ? this.#withUrls(answer) : answer)),
          (error) => end(() => reject(error)),
        );
      });
    });
  }

  /**
   * @param {Member} member
   * @param {Stream} stream
   */
  #stream(member, ...[path, request, { hear, lost }, token]) {
    this.isUsed = true;
    /** @type {ReturnType<Member['stream']> | undefined} */
    let stream;
    let [isPaused, isBlocked, hasEnded] = [false, false, false];
    const unblock = () => {
      isBlocked = false;
      stream?.pause(isPaused);
    };
    const listener = {
      hear: (/** @type {unknown} */ response) => {
        this.#pass(() => hasEnded || hear(response));
        if (!this.#held || isBlocked) return;
        // The member keeps all further events, as for a client that does not read.
        isBlocked = true;
        stream?.pause(true);
        this.#pass(unblock);
      },
      lost: (/** @type {Error} */ error) => {
        stream = undefined;
        this.#pass(() => hasEnded || lost(error));
      },
    };
    this.#pass(() => (stream = member.stream(path, request, listener, token)));
    return {
      say: (/** @type {any} */ message) => this.#pass(() => stream?.say(message)),
      pause: (/** @type {boolean} */ isHeld) => {
        isPaused = isHeld;
        this.#pass(() => stream?.pause(isHeld));
      },
      end: () => {
        hasEnded = true;
        this.#pass(() => {
          stream?.end();
          // The member would take a later request for the beginning of a new session.
          stream = undefined;
        });
      },
    };
  }

  /** @param {() => unknown} go */
  #pass(go) {
    if (this.#held) this.#held.push(go);
    else go();
  }
}
