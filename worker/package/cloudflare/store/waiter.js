// Serves a socket that waits for a lock or an election, in the queue that
// crates/etcd/recipes/src/queue.rs describes. The member's own recipe is not used, because it
// cannot resume after hibernation: it would put the key again each time.

import { endOfPrefix, toBase64, toBytes } from '../../client/bytes.js';
import { Code, EtcdError } from '../../client/error.js';
import { concat } from '../../client/protobuf.js';
import {
  CAMPAIGN,
  PUT,
  TXN,
  WATCH,
  bytesOf,
  leaseId,
  parseRequest,
  refusal,
  resultOf,
} from './calls.js';
import { deletionOf } from './rule.js';

/** @import { Services } from '../object/services.js' */
/** @import { Answer } from './calls.js' */
/** @import { Connection } from './sockets.js' */
/** @import { Writer } from './writes.js' */

/**
 * @typedef {object} QueuedKey a key in the queue
 * @property {string} name
 * @property {string} lease
 * @property {string} created the revision of the key's creation, which is its rank
 * @property {string} written the revision of this waiter's put
 */

/** The TTL of the lease if the caller has none, as in etcd. */
const LEASE_SECONDS = 60;
/** The size limit for a name, which must fit into the socket's attachment. */
const NAME_BYTES = 4096;

/**
 * Returns the name of a lock or an election in base64.
 *
 * @param {unknown} field
 */
export function checkQueueName(field) {
  const name = bytesOf(field ?? '');
  if (name.length > NAME_BYTES) {
    throw new EtcdError(
      Code.InvalidArgument,
      `kvorum: the name of a lock or an election has at most ${NAME_BYTES} bytes`,
    );
  }
  return toBase64(name);
}

/** @param {string} name @param {string} [rest] */
const below = (name, rest = '') => concat([bytesOf(name), toBytes(`/${rest}`)]);

/** @param {{ name: string, lease: string }} queuedKey */
const keyOf = ({ name, lease }) =>
  toBase64(below(name, BigInt.asUintN(64, BigInt(lease)).toString(16)));

export class Waiter {
  #connection;
  #queuedKey;
  #hasAsked;
  /** Ends the present wait for a deletion. */
  #interrupt = () => {};

  /** @param {Connection} connection @param {QueuedKey} [queuedKey] */
  constructor(connection, queuedKey) {
    this.#connection = connection;
    this.#queuedKey = queuedKey;
    this.#hasAsked = Boolean(queuedKey);
  }

  /** @param {string} text */
  async say(text) {
    if (this.#hasAsked)
      throw new EtcdError(Code.InvalidArgument, 'a socket waits for one lock or election');
    this.#hasAsked = true;
    const { running, caller, path } = this.#connection;
    const request = parseRequest(text);
    const name = checkQueueName(request.name);
    /** @type {string} */
    const lease = `${leaseId(request.lease ?? 0) || resultOf(await running.call(caller, '/v3/lease/grant', `{"TTL":${LEASE_SECONDS}}`)).ID}`;
    const value = path === CAMPAIGN ? request.value : undefined;
    // Check now that the caller may delete the key. It may already exist, and the deletion when the
    // socket closes is not checked.
    await running.writes.check(caller, deletionOf(keyOf({ name, lease })));
    const { header, prev_kv: before } = await this.#write(caller, PUT, {
      key: keyOf({ name, lease }),
      value,
      lease,
      prev_kv: true,
    });
    this.#queuedKey = {
      name,
      lease,
      created: before?.create_revision ?? header.revision,
      written: header.revision,
    };
    this.#connection.save(this.#queuedKey);
    if (this.#connection.isClosed) await this.end();
    else this.resume();
  }

  resume() {
    if (this.#queuedKey)
      this.#wait(this.#queuedKey).catch((error) => this.#connection.close(refusal(error)));
  }

  hold() {}

  /** Leaves the queue, unless a later call with the same lease has taken the key over. */
  async end() {
    const queuedKey = this.#queuedKey;
    this.#queuedKey = undefined;
    this.#interrupt();
    if (!queuedKey) return;
    const key = keyOf(queuedKey);
    const txn = {
      compare: [{ key, target: 'MOD', mod_revision: queuedKey.written }],
      success: [{ request_delete_range: { key } }],
    };
    // Ignore errors: a key that cannot be deleted now expires with its lease.
    await this.#write({ user: this.#connection.caller.user }, TXN, txn).catch(() => {});
  }

  /** @param {QueuedKey} queuedKey */
  async #wait(queuedKey) {
    const { name, lease, created } = queuedKey;
    const key = keyOf(queuedKey);
    const queue = {
      key: toBase64(below(name)),
      range_end: toBase64(endOfPrefix(below(name))),
      keys_only: true,
    };
    const predecessor = {
      ...queue,
      max_create_revision: Number(created) - 1,
      sort_target: 'CREATE',
      sort_order: 'DESCEND',
      limit: 1,
    };
    const read = {
      compare: [{ key, target: 'CREATE', create_revision: created }],
      success: [{ request_range: predecessor }],
    };
    while (this.#queuedKey) {
      const { header, succeeded, responses } = await this.#read(read);
      if (!succeeded) throw new EtcdError(Code.Unknown, 'mutex: session is expired');
      const [older] = responses[0].response_range.kvs ?? [];
      if (older) {
        await this.#deletion([older.key, key], Number(header.revision) + 1);
        continue;
      }
      const answer =
        this.#connection.path === CAMPAIGN
          ? { header, leader: { name, key, rev: created, lease } }
          : { header, key };
      if (!this.#connection.send(JSON.stringify(answer))) return;
      this.#queuedKey = undefined;
      this.#connection.save(undefined);
      await this.#connection.close();
    }
  }

  /**
   * Waits until one of the keys is deleted, or their history compacted.
   *
   * @param {string[]} keys
   * @param {number} revision
   */
  async #deletion(keys, revision) {
    if (!this.#queuedKey) return;
    const { running, caller } = this.#connection;
    /** @type {ReturnType<Services['open']> | undefined} */
    let stream;
    await new Promise((resolve, reject) => {
      this.#interrupt = () => resolve(undefined);
      stream = running.services.open(
        WATCH,
        (/** @type {Answer} */ { code, text }) => {
          const response = code === 0 ? JSON.parse(text) : {};
          if (response.events || response.compact_revision) resolve(undefined);
          else if (code !== 0 || response.canceled)
            reject(new EtcdError(code || Code.Unknown, response.cancel_reason ?? text));
        },
        caller.user,
      );
      for (const key of keys)
        stream.say(
          JSON.stringify({ create_request: { key, start_revision: revision, filters: ['NOPUT'] } }),
        );
    }).finally(() => stream?.end());
  }

  /** @param {object} txn */
  async #read(txn) {
    const { running, caller } = this.#connection;
    return resultOf(await running.ask(TXN, JSON.stringify(txn), caller.user));
  }

  /** @param {Writer} writer @param {string} path @param {object} request */
  async #write(writer, path, request) {
    const { writes } = this.#connection.running;
    return resultOf(await writes.submit(writer, path, JSON.stringify(request)));
  }
}
