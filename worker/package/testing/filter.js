// The faults that happen between a member and its clients: lost answers, ended tokens, and watches
// that have fallen behind a compaction. Clients in this process and at the member's address pass
// through the same filter.

import { Code, EtcdError } from '../client/error.js';
import { concat, field, reader } from '../client/protobuf.js';
import { hasWritten, startRevisionOf } from './writes.js';

/** @typedef {import('../host/cluster.js').Cluster} Cluster */
/** @typedef {import('../host/messages.js').Request} Request */

const AUTHENTICATE = /^\/(etcdserverpb\.Auth\/Authenticate|v3\w*\/auth\/authenticate)$/;
const GRPC_WATCH = '/etcdserverpb.Watch/Watch';
const JSON_WATCH = /^\/v3\w*\/watch$/;
// No member knows this token, so each refuses it with etcd's error.
const ENDED_TOKEN = 'ended.0';
// etcd's answer to a write whose fate it does not know.
const TIMED_OUT = 'etcdserver: request timed out';

/** The faults that apply to the clients of all members. */
export class ClientFaults {
  /** @type {Uint8Array[]} The keys whose next write loses its answer. */
  lostKeys = [];
  /** @type {import('./failover.js').Failover | undefined} None if failovers are quick. */
  failover;
  /** @type {Set<string> | undefined} The tokens that were issued since all others were ended. */
  #tokens;

  endTokens() {
    this.#tokens = new Set();
  }

  /**
   * The token that a member gets instead of a client's.
   *
   * @param {string | undefined} token
   */
  tokenFor(token) {
    return token && this.#tokens && !this.#tokens.has(token) ? ENDED_TOKEN : token;
  }

  /**
   * Sees the answer to a call, and throws if it is to be lost.
   *
   * @param {string} path
   * @param {Request} request
   * @param {any} answer
   */
  pass(path, request, answer) {
    if (this.#tokens && AUTHENTICATE.test(path)) {
      this.#tokens.add(answer instanceof Uint8Array ? reader(answer).text(2) : answer.token);
    }
    const index = this.lostKeys.findIndex((key) => hasWritten(key, path, request, answer));
    if (index < 0) return;
    this.lostKeys.splice(index, 1);
    throw new EtcdError(Code.Unavailable, TIMED_OUT);
  }
}

/** The calls and streams of one boot of a member. */
export class Filter {
  #sessions;
  #faults;
  /** @type {Set<WatchStream>} */
  #watchStreams = new Set();
  #member;
  #connections = new AbortController();

  /**
   * @param {Cluster} sessions
   * @param {ClientFaults} faults
   * @param {{ name: string, leader(): string | null | undefined }} member with the leader that it believes in
   */
  constructor(sessions, faults, member) {
    this.#member = member;
    this.#sessions = sessions;
    this.#faults = faults;
  }

  /** @type {Cluster['call']} */
  async call(path, request, signal, token) {
    const send = (/** @type {AbortSignal | undefined} */ own) =>
      this.#sessions.call(path, request, own, token);
    const member = { ...this.#member, disconnected: this.#connections.signal };
    const answer = await (this.#faults.failover?.call({ path, request, signal }, send, member) ??
      send(signal));
    this.#faults.pass(path, request, answer);
    return answer;
  }

  /** @type {Cluster['stream']} */
  stream(path, request, heard, token) {
    if (path !== GRPC_WATCH && !JSON_WATCH.test(path))
      return this.#sessions.stream(path, request, heard, token);
    const stream = new WatchStream(this.#sessions, path, heard, token, this.#watchStreams);
    if (request !== undefined) stream.say(request);
    return stream;
  }

  disconnect() {
    this.#sessions.disconnect();
    this.#connections.abort(new EtcdError(Code.Unavailable, 'the connection was closed'));
    this.#connections = new AbortController();
  }

  /** Holds back the events of all open watches. Returns their streams, which must be released. */
  holdWatches() {
    const streams = [...this.#watchStreams];
    for (const stream of streams) stream.hold();
    return streams;
  }
}

/** A stream that knows the ids of its watches. */
class WatchStream {
  #stream;
  #open;
  #isGrpc;
  #isPaused = false;
  #isHeld = false;
  /** @type {bigint[]} The first revisions of the watches whose creation is not answered yet. */
  #requested = [];
  /** @type {Map<bigint, { start: bigint, compacted?: bigint }>} With the compaction that ends it. */
  #watches = new Map();

  /**
   * @param {Cluster} sessions
   * @param {string} path
   * @param {import('../client/way.js').Heard} heard
   * @param {string | undefined} token
   * @param {Set<WatchStream>} open contains this stream until it ends
   */
  constructor(sessions, path, { hear, lost }, token, open) {
    this.#open = open.add(this);
    this.#isGrpc = path === GRPC_WATCH;
    this.#stream = sessions.stream(
      path,
      undefined,
      {
        hear: (/** @type {any} */ response) => hear(this.#note(response)),
        lost: (/** @type {Error} */ error) => {
          open.delete(this);
          lost(error);
        },
      },
      token,
    );
  }

  /** @param {Request} request */
  say(request) {
    // The member would take a request after the end for the beginning of a new session.
    if (!this.#open.has(this)) return;
    const start = startRevisionOf(request);
    if (start !== undefined) this.#requested.push(start);
    this.#stream.say(request);
  }

  /** @param {boolean} isPaused whether the client reads too slowly */
  pause(isPaused) {
    this.#isPaused = isPaused;
    this.#stream.pause(isPaused || this.#isHeld);
  }

  end() {
    this.#open.delete(this);
    this.#stream.end();
  }

  hold() {
    this.#isHeld = true;
    this.#stream.pause(true);
  }

  /**
   * Ends the hold. If there was a compaction meanwhile, all watches end as compacted. The member
   * itself would end only those whose keys have changed.
   *
   * @param {bigint | undefined} compactRevision
   */
  release(compactRevision) {
    for (const [id, watch] of [...this.#watches]) {
      // A watch from a later revision has missed nothing.
      if (!compactRevision || watch.start >= compactRevision) continue;
      watch.compacted = compactRevision;
      this.say(this.#isGrpc ? field(2, field(1, id)) : { cancel_request: { watch_id: `${id}` } });
    }
    this.#isHeld = false;
    this.#stream.pause(this.#isPaused);
  }

  /**
   * Notes the watches that a `WatchResponse` begins or ends, and returns it for the client.
   *
   * @param {any} response
   */
  #note(response) {
    const read = this.#isGrpc ? reader(response) : undefined;
    const id = read ? BigInt.asIntN(64, read.integer(2)) : BigInt(response.watch_id ?? 0);
    const [isCreated, isCanceled] = read
      ? [read.integer(3), read.integer(4)]
      : [response.created, response.canceled];
    const start = (isCreated && this.#requested.shift()) || 0n;
    if (!isCanceled) {
      if (isCreated) this.#watches.set(id, { start });
      return response;
    }
    const compactRevision = this.#watches.get(id)?.compacted;
    this.#watches.delete(id);
    if (!compactRevision) return response;
    // As in etcd, the header of such a response has no revision.
    if (read) return concat([field(1, []), field(2, id), field(4, 1), field(5, compactRevision)]);
    return {
      ...response,
      header: { ...response.header, revision: undefined },
      compact_revision: `${compactRevision}`,
    };
  }
}
