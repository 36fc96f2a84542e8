// The client: etcd's calls, whoever answers them. A "way" carries them in etcd's JSON: to members
// in this process (cluster.js), or to a server's gateway (gateway.js). One that `takesProtobuf` gets
// the usual calls for keys in protobuf instead (encode.js).
//
//   call(path, request, signal)               one answer
//   stream(path, request, { hear, lost })     any number of them, until end() or lost
//   hold(n)                                   so many more wait for something: the process lives on
//   close()

import { increment } from './counter.js';
import { decode } from './decode.js';
import { encode } from './encode.js';
import { Code, EtcdError } from './error.js';
import { Lease } from './lease.js';
import { Listing, readLast, readWhole } from './list.js';
import { Live } from './live.js';
import {
  deleteRequest, deleteResponse, getRequest, getResponse, keys, putRequest, putResponse, revisionOf,
  txnRequest, txnResponse,
} from './messages.js';
import { Namespace } from './namespace.js';
import { checkOptions } from './options.js';
import { OwnWrites, PATIENCE_MS } from './own-writes.js';
import { pauses, sleep } from './pauses.js';
import { present } from './presence.js';
import { campaign, leader, lock, observe } from './recipes.js';
import { acquire, resumeLease, resumeLock } from './resume.js';
import { RETRY_OPTIONS, Retries, demandedMs } from './retries.js';
import { stm } from './stm.js';
import { take } from './take.js';
import { REAL_TIME } from './time.js';
import { hasTtl, withLeases } from './ttl.js';
import { Turns } from './turns.js';
import { typedAnswer, typedWatch } from './values.js';
import { Watch } from './watch.js';

const LIVE_OPTIONS = [
  'prefix', 'fromKey', 'rangeEnd', 'bytes', 'as', 'initial', 'optimistic', 'last', 'onStatus', 'signal',
  ...RETRY_OPTIONS,
];

const onlyReads = (txn) => [...(txn.then ?? []), ...(txn.else ?? [])]
  .every((op) => op.get !== undefined || (op.txn !== undefined && onlyReads(op.txn)));

export class Client {
  #way;
  #server;
  #time;
  #ownsTime;
  #closed;
  #counters = new Turns();
  #host = {};
  #writes; // shared with the namespaces of this client
  #clusterId; // in the last answer of a store
  #over = new AbortController();
  #ended; // aborted when this client is closed, or the one that it was made of

  /**
   * `server` is for others, if there is one, and ends with this client. `outer` is aborted when all
   * clients of this way end. `time` runs all timers of this client.
   */
  constructor(way, server, time = REAL_TIME, outer = undefined, writes = new OwnWrites(way)) {
    this.#writes = writes;
    this.#way = way;
    this.#time = time;
    this.#ownsTime = !outer;
    this.#server = server;
    this.#ended = outer ? AbortSignal.any([this.#over.signal, outer]) : this.#over.signal;
  }

  get url() {
    return this.#server?.url;
  }

  async put(key, value, options = {}) {
    const encoded = this.#way.takesProtobuf && !this.#writes.hasViews && encode('put', [key, value, options]);
    if (encoded) {
      const answer = await this.#ask(encoded.path, encoded.message, options.signal, false);
      return typedAnswer(decode('put', answer, options.bytes), options.as);
    }
    const request = putRequest(key, value, options);
    const write = (signal) => {
      const send = () => this.call('kv/put', request, { signal });
      return hasTtl(request) ? withLeases(this, request, send, { signal }, this.#host) : send();
    };
    const response = await this.#writes.run(this.#withFullKeys(request), write, options);
    return typedAnswer(putResponse(response, options.bytes), options.as);
  }

  async get(key, options = {}) {
    const encoded = this.#way.takesProtobuf && encode('get', [key, options]);
    const answer = encoded
      ? decode('get', await this.#ask(encoded.path, encoded.message, options.signal, true), options.bytes)
      : getResponse(await this.#read('kv/range', getRequest(key, options), options), options.bytes);
    // Where there are only keys there is nothing to be read.
    return typedAnswer(answer, options.keysOnly ? null : options.as);
  }

  list(key = '', options = {}) {
    return new Listing((...args) => this.get(...args), key, options);
  }

  async delete(key, options = {}) {
    const encoded = this.#way.takesProtobuf && !this.#writes.hasViews && encode('delete', [key, options]);
    if (encoded) {
      const answer = await this.#ask(encoded.path, encoded.message, options.signal, false);
      return typedAnswer(decode('delete', answer, options.bytes), options.as);
    }
    const request = deleteRequest(key, options);
    const write = (signal) => this.call('kv/deleterange', request, { signal });
    const response = await this.#writes.run(this.#withFullKeys(request), write, options);
    return typedAnswer(deleteResponse(response, options.bytes), options.as);
  }

  async txn(txn, options = {}) {
    const encoded = this.#way.takesProtobuf && encode('txn', [txn]);
    if (encoded) {
      const answer = await this.#ask(encoded.path, encoded.message, options.signal, onlyReads(txn));
      return decode('txn', answer, options.bytes);
    }
    const request = txnRequest(txn);
    const ask = onlyReads(txn) ? this.#read : this.call;
    const send = () => ask.call(this, 'kv/txn', request, options);
    const response = await (hasTtl(request) ? withLeases(this, request, send, options, this.#host) : send());
    return txnResponse(response, options.bytes);
  }

  watch(key, options = {}) {
    const retries = new Retries(this.#time, options);
    return typedWatch(new Watch(this.#way, retries, key, options, false, this.#ended), options.as);
  }

  live(key, options = {}) {
    checkOptions('live', options, LIVE_OPTIONS);
    const { prefix, fromKey, rangeEnd } = options;
    const range = { prefix, fromKey, rangeEnd, bytes: true };
    let clusterId;
    return new Live({
      read: async (signal, last) => {
        const answer = await (last ? readLast : readWhole)(this, key, { ...range, signal }, last);
        clusterId = this.#clusterId;
        return answer;
      },
      watch: (revision, signal, retries) => (
        new Watch(this.#way, retries, key, { ...range, revision, signal }, true, undefined, clusterId)),
      scope: () => ({
        writes: this.#writes,
        range: this.#withFullKeys(keys(key, range)),
        prefix: this.#way.fullPrefix ?? new Uint8Array(),
      }),
      isRemote: this.#way.url !== undefined,
      closed: this.#ended,
      time: this.#time,
    }, options);
  }

  stm(work, options = {}) {
    return stm(this, work, options, this.#time);
  }

  increment(key, options = {}) {
    return increment(this, key, options, this.#time, this.#counters);
  }

  take(key, options = {}) {
    return take(this, key, options);
  }

  present(key, value, options = {}) {
    const parts = { etcd: this, way: this.#way, time: this.#time, closed: this.#ended };
    return present(parts, key, value, options);
  }

  namespace(prefix) {
    return new Client(new Namespace(this.#way, prefix), undefined, this.#time, this.#ended, this.#writes);
  }

  async compact(revision, options = {}) {
    const request = { revision, physical: options.physical };
    return { revision: revisionOf(await this.call('kv/compaction', request, options)) };
  }

  async lease(seconds, options = {}) {
    return Lease.grant(this, this.#time, seconds, options);
  }

  resumeLease(id, options = {}) {
    return resumeLease(this, id, options, this.#time);
  }

  acquire(name, options = {}) {
    return acquire(this, name, options, this.#time);
  }

  resumeLock(name, id, options = {}) {
    return resumeLock(this, name, id, options, this.#time);
  }

  lock(name, work, options = {}) {
    return lock(this, name, work, options, this.#time);
  }

  campaign(name, value, options = {}) {
    return campaign(this, name, value, options, this.#time);
  }

  leader(name, options = {}) {
    return leader(this, name, options);
  }

  observe(name, options = {}) {
    return observe(this, name, options);
  }

  async status(options = {}) {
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
    const { members = [] } = await this.#read('cluster/member/list', {}, options);
    return members.map((member) => ({
      id: member.ID,
      name: member.name ?? '',
      peerURLs: member.peerURLs ?? [],
      clientURLs: member.clientURLs ?? (this.url && member.name ? [this.url] : []),
      isLearner: member.isLearner ?? false,
    }));
  }

  /**
   * Lets others become members: whoever follows the link. Only a hub's page can lead them, so this is
   * for clients of one.
   */
  async invite({ uses = 1, seconds = 86_400, observes = false, votes = false, ...options } = {}) {
    const hub = this.#way.url;
    if (!hub) throw new EtcdError(Code.FailedPrecondition, 'only the members at a hub can invite');
    const { ID: lease } = await this.call('lease/grant', { TTL: seconds }, options);
    const request = { invitation: { uses, lease, isLearner: observes, votes } };
    const { invitation } = await this.call('cluster/member/add', request, options);
    const key = [...atob(invitation.key)].map((char) => char.charCodeAt(0).toString(16));
    return new URL(`#join=${key.map((byte) => byte.padStart(2, '0')).join('')}`, hub).href;
  }

  /** Any call of etcd's gateway: `path` is what follows `/v3/`, both messages are in its JSON. */
  async call(path, request = {}, { signal } = {}) {
    return this.#ask(`/v3/${path}`, request, signal, false);
  }

  async close() {
    this.#over.abort();
    this.#closed ??= Promise.all([this.#server?.close(), this.#way.close()]);
    if (this.#ownsTime) this.#time.end();
    await this.#closed;
  }

  async [Symbol.asyncDispose ?? Symbol.for('Symbol.asyncDispose')]() {
    await this.close();
  }

  #withFullKeys(request) {
    return this.#way.withFullKeys?.(request) ?? request;
  }

  // What changes nothing may be asked twice.
  #read(path, request, { signal } = {}) {
    return this.#ask(`/v3/${path}`, request, signal, true);
  }

  async #ask(path, request, signal, again) {
    const time = this.#time;
    const until = time.now() + PATIENCE_MS;
    const pause = pauses(time);
    for (;;) {
      signal?.throwIfAborted();
      if (this.#closed) throw new EtcdError(Code.Canceled, 'this client is closed');
      try {
        const answer = await this.#way.call(path, request, signal);
        if (this.#way.isStore && path === '/v3/kv/range') this.#clusterId = answer.header?.cluster_id;
        return answer;
      } catch (error) {
        const may = error.unsent || (again && error.code === Code.Unavailable);
        if (!may || time.now() + demandedMs(error) >= until) throw error;
        await sleep(Math.max(pause.next(), demandedMs(error)), time, signal);
      }
    }
  }
}
