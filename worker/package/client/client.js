// The client: etcd's calls, whoever answers them. A "way" carries them in etcd's JSON: to members
// in this process (cluster.js), or to a server's gateway (gateway.js). One that `takesProtobuf` gets
// the usual calls for keys in protobuf instead (encode.js).
//
//   call(path, request, signal)               one answer
//   stream(path, request, { hear, lost })     any number of them, until end() or lost
//   hold(n)                                   so many more wait for something: the process lives on
//   close()

import { warnBeyond } from './arguments.js';
import { CLOSED, Calls } from './calls.js';
import { Code, EtcdError } from './error.js';
import { createInvitation, invitationLink } from './invitation.js';
import { keyOf, rangeOf } from './keys.js';
import { Lease } from './lease.js';
import { Listing, readLast, readWhole } from './list.js';
import { Live } from './live.js';
import { shownMember } from './member-names.js';
import { revisionOf } from './messages.js';
import { checkOptions, warnOfOptions } from './options.js';
import { present } from './presence.js';
import { campaign, leader, lock, observe } from './recipes.js';
import { deleteRequest, getRequest, putRequest, txnRequest } from './request.js';
import { acquire, resumeLease, resumeLock } from './resume.js';
import { RETRY_OPTIONS, Retries } from './retries.js';
import { stm } from './stm.js';
import { take } from './take.js';
import { REAL_TIME } from './time.js';
import { USERS } from './users.js';
import { typedWatch } from './values.js';
import { Watch } from './watch.js';

const LIVE_OPTIONS = [
  'prefix', 'fromKey', 'rangeEnd', 'bytes', 'as', 'initial', 'optimistic', 'last', 'onStatus', 'signal',
  'onEnd', ...RETRY_OPTIONS,
];

export class Client {
  static {
    warnBeyond(this.prototype, {
      put: 3, get: 2, list: 2, delete: 2, txn: 2, watch: 2, live: 2, stm: 2, increment: 2, take: 2, present: 3,
      namespace: 1, compact: 2, lease: 2, resumeLease: 2, acquire: 2, resumeLock: 3, lock: 3, campaign: 3,
      leader: 2, observe: 2, status: 1, members: 1, invite: 1, call: 3, close: 0,
    });
  }

  #way;
  #server;
  #time;
  #ownsTime;
  #closed;
  #calls;
  #pinned;
  #over = new AbortController();
  #giveUp = new AbortController();
  #ended; // aborted when this client is closed, or the one that it was made of

  /**
   * `server` is for others, if there is one, and ends with this client. `outer` is aborted when all
   * clients of this way end. `time` runs all timers of this client.
   */
  constructor(way, server, time = REAL_TIME, outer = undefined, calls = Calls.on(way, time)) {
    this.#calls = calls;
    this.#way = way;
    this.#time = time;
    this.#ownsTime = !outer;
    this.#server = server;
    this.#ended = outer ? AbortSignal.any([this.#over.signal, outer]) : this.#over.signal;
  }

  get url() {
    return this.#server?.url;
  }

  get [USERS]() {
    return this.#calls.users;
  }

  async put(key, value, options = {}) {
    return this.#calls.send('put', putRequest(this.#calls.namespace, key, value, options), options);
  }

  async get(key, options = {}) {
    return this.#calls.send('get', getRequest(this.#calls.namespace, key, options), options);
  }

  list(key = '', options = {}) {
    const etcd = this.#ofThisUser();
    return new Listing((...args) => etcd.get(...args), key, options,
      () => this.#way.capabilities.compactsItself ?? this.#way.capabilities.isStore,
      () => etcd.#calls.session.clusterId);
  }

  async delete(key, options = {}) {
    return this.#calls.send('delete', deleteRequest(this.#calls.namespace, key, options), options);
  }

  async txn(txn, options = {}) {
    return this.#calls.send('txn', txnRequest(this.#calls.namespace, txn), options);
  }

  watch(key, options = {}) {
    warnOfOptions('watch', options);
    const retries = new Retries(this.#time, options);
    return typedWatch(new Watch(this.#calls, retries, key, options, false, this.#ended), options.as);
  }

  live(key, options = {}) {
    checkOptions('live', options, LIVE_OPTIONS);
    const { prefix, fromKey, rangeEnd } = options;
    const range = { prefix, fromKey, rangeEnd, bytes: true };
    let clusterId;
    return new Live({
      read: async (signal, last) => {
        const more = { ...range, signal, serializable: this.#way.capabilities.guest?.hasCopy || undefined };
        const answer = await (last ? readLast : readWhole)(this, key, more, last);
        ({ clusterId } = this.#calls.session);
        return answer;
      },
      watch: (revision, signal, retries) => (
        new Watch(this.#calls, retries, key, { ...range, revision, signal }, true, undefined, clusterId)),
      range: () => rangeOf(this.#calls.namespace, key, range),
      calls: this.#calls,
      closed: this.#ended,
      time: this.#time,
    }, options);
  }

  stm(work, options = {}) {
    warnOfOptions('stm', options);
    return stm(this.#ofThisUser(), work, options, this.#time);
  }

  increment(key, options = {}) {
    return this.#calls.increment(key, options);
  }

  take(key, options = {}) {
    return take(this, key, options);
  }

  present(key, value, options = {}) {
    const etcd = this.#ofThisUser();
    const { way, namespace } = etcd.#calls;
    const parts = { etcd, way, namespace, time: this.#time, closed: etcd.#ended };
    return present(parts, key, value, options);
  }

  namespace(prefix) {
    return new Client(this.#way, undefined, this.#time, this.#ended, this.#calls.within(keyOf(prefix)));
  }

  async compact(revision, options = {}) {
    warnOfOptions('compact', options);
    const request = { revision, physical: options.physical };
    return { revision: revisionOf(await this.call('kv/compaction', request, { signal: options.signal })) };
  }

  async lease(seconds, options = {}) {
    warnOfOptions('lease', options);
    return Lease.grant(this.#ofThisUser(), this.#time, seconds, options);
  }

  resumeLease(id, options = {}) {
    return resumeLease(this.#ofThisUser(), id, options, this.#time);
  }

  acquire(name, options = {}) {
    return acquire(this.#ofThisUser(), name, options, this.#time);
  }

  resumeLock(name, id, options = {}) {
    return resumeLock(this.#ofThisUser(), name, id, options, this.#time);
  }

  lock(name, work, options = {}) {
    warnOfOptions('lock', options);
    return lock(this.#ofThisUser(), name, work, options, this.#time);
  }

  campaign(name, value, options = {}) {
    warnOfOptions('campaign', options);
    return campaign(this.#ofThisUser(), name, value, options, this.#time);
  }

  leader(name, options = {}) {
    warnOfOptions('leader', options);
    return leader(this, name, options);
  }

  observe(name, options = {}) {
    warnOfOptions('observe', options);
    return observe(this, name, options);
  }

  async status(options = {}) {
    warnOfOptions('status', options);
    const status = await this.#read('maintenance/status', {}, options);
    const id = status.header.member_id;
    return {
      version: status.version,
      revision: revisionOf(status),
      clusterId: status.header.cluster_id,
      memberId: id,
      leaderId: status.leader ?? '0',
      isLeader: status.leader === id,
      dbSize: Number(status.dbSize ?? 0),
      dbSizeInUse: Number(status.dbSizeInUse ?? 0),
      raftTerm: Number(status.raftTerm ?? 0),
      raftIndex: Number(status.raftIndex ?? 0),
      errors: status.errors ?? [],
    };
  }

  async members(options = {}) {
    warnOfOptions('members', options);
    const { members = [] } = await this.#read('cluster/member/list', {}, options);
    return members.map((member) => ({
      ...shownMember(member),
      clientURLs: member.clientURLs ?? (this.url && member.name ? [this.url] : []),
    }));
  }

  /**
   * Lets others become members: whoever follows the link. Only a hub's page can lead them, so this is
   * for clients of one.
   */
  async invite(options = {}) {
    warnOfOptions('invite', options);
    const { uses = 1, seconds = 86_400, observes = false, votes = false, signal } = options;
    const hub = this.#way.url;
    if (!hub) throw new EtcdError(Code.FailedPrecondition, 'only the members at a hub can invite');
    const call = (path, request) => this.call(path, request, { signal });
    return invitationLink(hub, await createInvitation(call, seconds, { uses, isLearner: observes, votes }));
  }

  /** Any call of etcd's gateway: `path` is what follows `/v3/`, both messages are in its JSON. */
  async call(path, request = {}, options = {}) {
    warnOfOptions('call', options);
    return this.#calls.json(`/v3/${path}`, request, options.signal, false);
  }

  async close() {
    await (this.#closed ??= this.#close());
  }

  /** Closes a client without finishing its writes. */
  static abandon(client) {
    client.#giveUp.abort();
    return client.close();
  }

  async #close() {
    const writes = this.#calls.close(this.#ownsTime, this.#giveUp.signal);
    // With this reason, watches end without waiting for their transport to close.
    this.#over.abort(writes && this.#ownsTime ? new EtcdError(Code.Aborted, CLOSED) : undefined);
    if (writes) await writes;
    if (!this.#ownsTime) return;
    const closed = Promise.all([this.#server?.close(), this.#way.close()]);
    this.#time.end();
    await closed;
  }

  async [Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose')]() {
    await this.close();
  }

  // A client for work that outlasts its call, and must not go on as another user.
  #ofThisUser() {
    const { users, session } = this.#calls;
    if (!users) return this;
    if (this.#pinned?.#calls.session !== session) {
      const ended = AbortSignal.any([this.#ended, session.ended]);
      this.#pinned = new Client(this.#way, undefined, this.#time, ended, this.#calls.pinned());
    }
    return this.#pinned;
  }

  // What changes nothing may be asked twice.
  #read(path, request, { signal } = {}) {
    return this.#calls.json(`/v3/${path}`, request, signal, true);
  }
}
