// The transport to a member that has joined by an invitation. It gets an invitation when one is
// needed. It replaces a member that the cluster has removed, and deletes its copy if that is safe.
//
// A guest's state is its phase (guest-phase.js), with the status of its running member
// (contact-state.js). Only `#enter` changes them, and it updates the gate and the streams of the
// connection's state. `close` and `leave` can begin in any phase, and are not phases themselves:
// the member goes on serving until they stop it.

import { abortable } from '../client/abortable.js';
import { CONTACT, OFFLINE } from '../client/copy.js';
import { isKind } from '../client/error-kinds.js';
import { Code, EtcdError } from '../client/error.js';
import { partsOfName } from '../client/member-names.js';
import { withOutcome } from '../client/outcome.js';
import { sleep } from '../client/pauses.js';
import { REAL_TIME } from '../client/time.js';
import { ContactStreams } from './contact-streams.js';
import { Gate } from './gate.js';
import { GuestDirectory, labelled } from './guest-directory.js';
import {
  TIMED_OUT,
  UNINVITED,
  awayError,
  closedError,
  endError,
  isRefusal,
  isRemoval,
  isUninvited,
  otherUserError,
  refusalError,
  removalError,
} from './guest-errors.js';
import { FIRST_PAUSE_MS, LAST_PAUSE_MS, invitationOf } from './guest-invitation.js';
import { contactOf, gatePositionOf, isInTouch, isTurnedAway } from './guest-phase.js';
import { untilServed } from './joining.js';
import { LEAVE } from './leave.js';
import { onWake } from './wake-events.js';

/** @import { Transport } from '../client/transport.js' */
/** @import { ErrorKind, JoinOptions, OpenOptions } from '../index.js' */
/** @import { Cluster } from './cluster.js' */
/** @import { Status } from './contact.js' */
/** @import { Address, Files } from './guest-directory.js' */
/** @import { Phase } from './guest-phase.js' */

export { paced } from './guest-invitation.js';

/**
 * @typedef {Files & { hold(): () => void }} Platform
 * @typedef {(name: string, options: object, ready: (cluster: Cluster) => Promise<void>) => Promise<Cluster>} Start
 */

/**
 * How long `close` waits after the last change. A member saves its commit index only after two
 * quiet ticks, and when it starts offline it serves data only up to that index.
 */
const SAVE_MS = 300;
/**
 * How long a member whose request to leave has failed waits to learn that it was removed anyway.
 */
const REMOVAL_MS = 100;

/** @param {Address} one @param {Address} other */
const isSame = (one, other) => one.relay[0] === other.relay[0] && one.cluster === other.cluster;

/** @implements {Transport} */
export class Guest {
  capabilities = { takesProtobuf: true };
  /**
   * Is called when the member has ended, and a new start may help.
   *
   * @type {((reason: string) => void) | undefined}
   */
  onended;
  /**
   * Is called after the member has left the cluster, to close the client before its transport.
   *
   * @type {(() => Promise<void>) | undefined}
   */
  onleft;
  #platform;
  #options;
  #name;
  #start;
  #directory;
  /** @type {Phase} */
  #phase = { name: 'starting', error: closedError() };
  /**
   * The connection status of the running member.
   *
   * @type {Status | undefined}
   */
  #status;
  /** The user in the name of the last member, or an empty string if that name has none. */
  #user = '';
  #gate = new Gate();
  #contacts = new ContactStreams();
  /** Aborts when `close` begins. */
  #closed = new AbortController();
  /**
   * Background work that `close` must wait for, such as handling the end of a member.
   *
   * @type {Promise<unknown> | undefined}
   */
  #aftermath;
  /**
   * The call of `leave` that is running or has succeeded. Further calls share it.
   *
   * @type {Promise<object> | undefined}
   */
  #leaving;
  /**
   * Whether a request to leave was ever sent. This outlasts `#leaving`, because the request may take
   * effect although its call has failed.
   */
  #hasAskedToLeave = false;
  /**
   * Whether a removal has shown that the copy may have changes that its cluster has lost. The next
   * one may not show it, because a cluster forgets its past.
   */
  #hasNewerChanges = false;
  /** When the member's data may last have changed. */
  #changedAt = -Infinity;
  #holds = 0;
  /**
   * Lets the process end. Set while `#holds` is positive.
   *
   * @type {(() => void) | undefined}
   */
  #release;

  /**
   * @param {Platform} platform
   * @param {OpenOptions} options
   * @param {string} name
   * @param {Start} start
   */
  constructor(platform, options, name, start) {
    this.#platform = platform;
    this.#options = options;
    this.#name = name;
    this.#start = start;
    if (options.dir !== undefined) this.#directory = new GuestDirectory(platform, options.dir);
  }

  /**
   * Resolves when a member serves.
   *
   * @param {JoinOptions} joining
   */
  async join(joining) {
    await this.#directory?.recover();
    this.#hasNewerChanges = (await this.#directory?.hasNewerChanges()) ?? false;
    const copy = this.#hasJoinFunction ? await this.#directory?.copy() : undefined;
    try {
      if (copy) await this.#run(copy, joining);
    } catch (error) {
      if (!this.#mayRejoinAfter(error)) throw error;
    }
    if (this.#phase.name === 'starting') await this.#joinByInvitation(joining);
    onWake(() => this.#cluster?.asked?.post({ type: 'wake' }), this.#closed.signal);
    return this;
  }

  /** @type {Transport['call']} */
  call(path, request, signal, token, write) {
    if (path !== LEAVE) return this.#call(path, request, signal, token, write?.author);
    // Only the client's own `leave()` sets `leaves`. Remote clients of `listen` cannot, because
    // their requests are bytes or text.
    if (!Object(request).leaves) return Promise.reject(new EtcdError(Code.NotFound, 'Not Found'));
    return (this.#leaving ??= this.#leave());
  }

  /** @type {Transport['stream']} */
  stream(path, request, listener, token) {
    const phase = this.#phase;
    if (path === CONTACT && !this.#closed.signal.aborted)
      return this.#contacts.open(listener, this.#contact());
    if (phase.name === 'serving') return phase.cluster.stream(path, request, listener, token);
    listener.lost(phase.error);
    const ended = { say() {}, pause() {}, end() {} };
    return ended;
  }

  /** @param {number} more */
  hold(more) {
    this.#holds += more;
    if (this.#holds > 0) this.#release ??= this.#platform.hold();
    else this.#release = void this.#release?.();
  }

  /**
   * From now on, refuses the calls that would wait for a connection, as a closed member does.
   * Another tab can then take them over.
   */
  releaseCalls() {
    this.#gate.set({ mode: 'ended', error: withOutcome(closedError(), true) });
  }

  async close() {
    this.#closed.abort();
    this.#contacts.close();
    this.releaseCalls();
    this.hold(1);
    await this.#aftermath;
    const unsavedMs = this.#changedAt + SAVE_MS - REAL_TIME.now();
    if (this.#options.offline && this.#cluster && unsavedMs > 0) await sleep(unsavedMs, REAL_TIME);
    await this.#stop({ name: 'ended', error: closedError() });
    this.hold(-1);
  }

  get #cluster() {
    return this.#phase.name === 'serving' ? this.#phase.cluster : undefined;
  }

  get #hasJoinFunction() {
    return typeof this.#options.join === 'function';
  }

  /**
   * Passes a call to the member. The member refuses calls that need the cluster while it is not
   * connected, and those are repeated once it is.
   *
   * @param {string} path
   * @param {any} request
   * @param {AbortSignal} [signal]
   * @param {string} [token]
   * @param {string} [author] the member's user when a write was called
   */
  async #call(path, request, signal, token, author) {
    const calledAt = REAL_TIME.now();
    for (;;) {
      const phase = this.#phase;
      if (author !== undefined && author !== this.#user) throw otherUserError();
      try {
        if (phase.name === 'serving') return await phase.cluster.call(path, request, signal, token);
      } catch (/** @type {any} */ error) {
        const cause =
          isKind(error, 'Timeout') && this.#status?.state === 'offline' && this.#status.cause;
        if (cause)
          throw new EtcdError(error.code, `${error.message}; ${cause.slice(OFFLINE.length + 2)}`);
        if (!isKind(error, 'Offline')) throw error;
      } finally {
        if (this.#status?.state === 'connected') this.#changedAt = REAL_TIME.now();
      }
      await this.#untilConnected(calledAt, signal);
    }
  }

  /** @param {number} calledAt @param {AbortSignal} [signal] */
  async #untilConnected(calledAt, signal) {
    this.hold(1);
    await this.#gate.pass(calledAt, signal).finally(() => this.hold(-1));
    signal?.throwIfAborted();
  }

  #contact() {
    return { ...contactOf(this.#phase, this.#status, Boolean(this.onended)), user: this.#user };
  }

  /** @param {Phase} phase @param {Status | undefined} status */
  #enter(phase, status) {
    this.#phase = phase;
    this.#status = status;
    this.#gate.set(gatePositionOf(phase, status, this.#options.offline));
    this.#contacts.update(this.#contact());
  }

  /** @param {JoinOptions} joining */
  async #joinByInvitation(joining) {
    const address = await this.#invitation(joining.signal);
    try {
      if (!(await this.#directory?.isOfRemovedMember())) return await this.#run(address, joining);
    } catch (error) {
      if (!isRemoval(error) || !this.#mayRejoinAfter(error)) throw error;
      if (isKind(error, 'RemovalUnverified') && !(await this.#canReturn())) throw error;
    }
    if (!(await this.#canReturn())) throw removalError('MemberRemoved');
    await this.#directory?.wipe();
    return this.#run(address, joining);
  }

  /**
   * Deletes the data of a member that the cluster has removed, keeps it, or sets it aside, as the
   * kind of the removal says. A fixed invitation link is recorded as used, so that the member cannot
   * rejoin by it.
   *
   * @param {any} removal
   */
  async #disposeOfCopy(removal) {
    if (isKind(removal, 'RemovedAfterRollback')) {
      await this.#recordNewerChanges(true);
      return;
    }
    try {
      if (!this.#hasJoinFunction)
        await this.#directory?.presumeUsed((await this.#invitation()).invitation);
    } finally {
      if (isKind(removal, 'MemberRemoved')) await this.#directory?.deleteCopy();
      else await this.#directory?.setCopyAside();
    }
  }

  /** @param {boolean} hasThem */
  async #recordNewerChanges(hasThem) {
    this.#hasNewerChanges = hasThem && Boolean(this.#directory);
    await this.#directory?.recordNewerChanges(hasThem).catch(() => {});
  }

  /**
   * The error for the end of a member, with what earlier removals have shown.
   *
   * @template T
   * @param {T} error
   */
  #withEarlierRemovals(error) {
    return isRemoval(error) && this.#hasNewerChanges ? removalError('RemovedAfterRollback') : error;
  }

  /**
   * Whether the guest may rejoin by itself after this error. Rejoining replaces its copy, which may
   * have data that a forced or rolled-back cluster lacks. In that case only the user may decide.
   *
   * @param {any} error
   */
  #mayRejoinAfter(error) {
    const keepsCopy = this.#directory && isKind(error, 'RemovedAfterRollback');
    return (isRemoval(error) && !keepsCopy) || isUninvited(error);
  }

  /** Whether a removed member can get an invitation that it has not used yet. */
  async #canReturn() {
    return this.#hasJoinFunction || this.#directory?.isFresh((await this.#invitation()).invitation);
  }

  /** @param {AbortSignal} [signal] */
  #invitation(signal) {
    return invitationOf(this.#options.join, signal);
  }

  /**
   * Starts the member, and waits until it serves.
   *
   * @param {Address} address
   * @param {JoinOptions} joining
   */
  async #run(address, joining) {
    const { dir, offline } = this.#options;
    const { relay, cluster, invitation } = address;
    const copy =
      offline && this.#phase.name === 'starting' ? await this.#directory?.copy() : undefined;
    /**
     * Whether the member may begin to serve. If the address has changed, its copy may belong to
     * another cluster, so it is served only once that address has proved unreachable.
     *
     * @param {Status} status
     */
    const mayOpen = (status) =>
      isInTouch(status) ||
      Boolean(copy && status.isLoaded && (isSame(copy, address) || status.state === 'offline'));
    const fresh = labelled(this.#name, address);
    const { name, folder } = (await this.#directory?.claim(fresh)) ?? { name: fresh };
    this.#user = partsOfName(name).user ?? '';
    const givesUpPlace = dir === undefined;
    const options = { relay, cluster, invitation, folder, joins: true, givesUpPlace };
    try {
      await this.#start(name, options, (started) =>
        this.#serve(started, address, joining, mayOpen),
      );
    } catch (failure) {
      const error = this.#withEarlierRemovals(failure);
      const isNew = this.#status?.isAdmitted === false;
      this.#enter(this.#phase, undefined);
      if (isRemoval(error)) await this.#disposeOfCopy(error);
      else if (isNew && isRefusal(error)) await this.#directory?.wipe();
      throw error;
    }
  }

  /**
   * Follows a member that has started, and resolves when it serves.
   *
   * @param {Cluster} cluster
   * @param {Address} address
   * @param {JoinOptions} joining
   * @param {(status: Status) => boolean} mayOpen
   */
  async #serve(cluster, address, joining, mayOpen) {
    /** @type {EtcdError | undefined} */
    let failure;
    let wake = () => {};
    let isInvited = Boolean(address.invitation);
    const fail = (/** @type {EtcdError} */ error) => {
      failure ??= error;
      if (this.#cluster === cluster)
        this.#aftermath = this.#handleEnd(this.#withEarlierRemovals(error));
      wake();
    };
    /**
     * Records that the directory has a copy. Errors are ignored, so that the member still serves on
     * a full disk.
     */
    const recordCopy = () => this.#directory?.recordCopy(address).catch(() => {});
    cluster.onended = (/** @type {string} */ reason, /** @type {ErrorKind=} */ kind) =>
      fail(endError(reason, kind));
    cluster.oncontact = (/** @type {Status} */ status) => {
      const hasConnected = isInTouch(status) && !isInTouch(this.#status);
      // Fail the calls in flight. The sent writes of an interactive guest would otherwise wait for
      // ever.
      if (isTurnedAway(status) && !isTurnedAway(this.#status)) cluster.disconnect();
      if (hasConnected && isInvited && this.#cluster === cluster) this.#aftermath = recordCopy();
      if (hasConnected && this.#hasNewerChanges) this.#recordNewerChanges(false);
      isInvited &&= !hasConnected;
      this.#enter(this.#phase, status);
      if (status.isUninvited && !isInvited && this.#hasJoinFunction)
        fail(new EtcdError(Code.Aborted, UNINVITED));
      else if (status.refusal) fail(refusalError(status.refusal));
      wake();
    };
    await untilServed(cluster, joining, async (signal, hasStalled) => {
      await abortable(new Promise((resolve) => (wake = () => resolve(undefined))), signal);
      if (failure) throw failure;
      const status = /** @type {Status} */ (this.#status);
      if (mayOpen(status)) return true;
      if (!status.isHopeless && !hasStalled()) return false;
      throw new EtcdError(
        Code.Unavailable,
        status.state === 'offline' ? `${status.cause}` : TIMED_OUT,
      );
    });
    if (isInTouch(this.#status)) await recordCopy();
    if (failure) throw failure;
    cluster.onprogress = () => {
      this.#changedAt = REAL_TIME.now();
      if (this.#status?.state === 'catching-up') this.#gate.recordProgress();
    };
    this.#changedAt = isInTouch(this.#status) ? REAL_TIME.now() : -Infinity;
    this.#enter({ name: 'serving', cluster }, this.#status);
  }

  /**
   * Ends the member that serves.
   *
   * @param {Phase} phase
   */
  async #stop(phase) {
    const cluster = this.#cluster;
    this.#enter(phase, undefined);
    await cluster?.close();
  }

  /**
   * Handles the end of a member that has served.
   *
   * @param {EtcdError} error
   */
  async #handleEnd(error) {
    const mayReturn = !this.#hasAskedToLeave && this.#mayRejoinAfter(error);
    await this.#stop(
      mayReturn
        ? { name: 'rejoining', error: awayError('is joining again') }
        : { name: 'ended', error },
    );
    // If this fails, the next start of the member learns of the removal, and tries again.
    if (isRemoval(error)) await this.#disposeOfCopy(error).catch(() => {});
    if (isRemoval(error) && this.#hasAskedToLeave) return this.#directory?.wipe().catch(() => {});
    const end =
      mayReturn && (await this.#canReturn().catch(() => false)) ? await this.#rejoin() : error;
    if (!end) return undefined;
    this.#enter({ name: 'ended', error: end }, undefined);
    // Do not ask for a restart after a refusal: it would open the offline copy, and be refused
    // again.
    return isRefusal(end) && this.#options.offline ? undefined : this.onended?.(end.message);
  }

  /**
   * Rejoins the cluster, with a back-off. Returns an error if no further attempt can succeed.
   *
   * @returns {Promise<EtcdError | undefined>}
   */
  async #rejoin() {
    const { signal } = this.#closed;
    for (let ms = FIRST_PAUSE_MS; !signal.aborted; ms = Math.min(2 * ms, LAST_PAUSE_MS)) {
      try {
        return void (await this.#joinByInvitation({ signal }));
      } catch (/** @type {any} */ failure) {
        if (isKind(failure, 'ClusterReplaced') || (!this.#hasJoinFunction && isRefusal(failure)))
          return failure;
        if (isRemoval(failure) && !this.#mayRejoinAfter(failure)) return failure;
        this.#enter(
          { name: 'away', error: awayError(`cannot join again: ${failure?.message}`) },
          undefined,
        );
      }
      const pause = new Promise((resolve) => REAL_TIME.setPause(() => resolve(ms), ms).unref?.());
      await abortable(pause, signal).catch(() => {});
    }
    return undefined;
  }

  async #leave() {
    this.hold(1);
    try {
      await this.#untilConnected(REAL_TIME.now());
      const phase = this.#phase;
      if (phase.name !== 'serving') throw phase.error;
      this.#hasAskedToLeave = true;
      await phase.cluster.call(LEAVE, {});
    } catch (error) {
      await sleep(REMOVAL_MS, REAL_TIME);
      const { state } = this.#contact();
      if (state !== 'removed' || this.#phase.name === 'serving') {
        this.#leaving = undefined;
        throw error;
      }
    } finally {
      this.hold(-1);
    }
    await (this.onleft?.() ?? this.close());
    await this.#directory?.clear();
    return {};
  }
}
