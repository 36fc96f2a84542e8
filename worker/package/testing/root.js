// The requests by which faults change a cluster. A host may name the user of its own requests, so
// they are made as root, and need no password if the cluster has users. The messages are those of
// crates/member/api/src/session.rs.

import { EtcdError } from '../client/error.js';
import { concat, field, reader } from '../client/protobuf.js';
import { AlarmAction, AlarmType, CallNumber } from '../generated/constants.js';

// The sessions of clients are counted from 1, and those of the member's recipes from 2^53.
const SESSION = 2 ** 52;

export class RootSession {
  #host;
  #last = 0n;
  /** @type {Map<bigint, { resolve(response: Uint8Array): void, reject(error: Error): void }>} */
  #calls = new Map();

  /** @param {import('../host/host.js').Host} host */
  constructor(host) {
    this.#host = host;
  }

  /** Resolves with the revision, once this member has applied all that the leader has committed. */
  async catchUp() {
    const countOnly = field(9, 1);
    const response = await this.#call(CallNumber.Range, [field(1, '\0'), countOnly]);
    return reader(response.bytes(1)).integer(3);
  }

  /**
   * Writes and deletes a key, which makes two revisions.
   *
   * @param {string} key
   */
  async touch(key) {
    await this.#call(CallNumber.Put, [field(1, key)]);
    await this.#call(CallNumber.DeleteRange, [field(1, key)]);
  }

  /** @param {bigint} revision */
  async compact(revision) {
    await this.#call(CallNumber.Compact, [field(1, revision)]);
  }

  async leaseIds() {
    const response = await this.#call(CallNumber.LeaseLeases, []);
    return response.list(2).map((lease) => BigInt.asIntN(64, reader(lease).integer(1)));
  }

  /** @param {bigint} id */
  async revokeLease(id) {
    await this.#call(CallNumber.LeaseRevoke, [field(1, id)]);
  }

  /** @param {bigint} memberId */
  async raiseNoSpace(memberId) {
    await this.#call(CallNumber.Alarm, [
      field(1, AlarmAction.Activate),
      field(2, memberId),
      field(3, AlarmType.NoSpace),
    ]);
  }

  async disarmNoSpace() {
    const response = await this.#call(CallNumber.Alarm, [
      field(1, AlarmAction.Get),
      field(3, AlarmType.NoSpace),
    ]);
    for (const alarm of response.list(2).map(reader)) {
      await this.#call(CallNumber.Alarm, [
        field(1, AlarmAction.Deactivate),
        field(2, alarm.integer(1)),
        field(3, AlarmType.NoSpace),
      ]);
    }
  }

  /**
   * Takes a `ServerMessage`: an answer, or the loss of the session.
   *
   * @param {Uint8Array} body
   */
  hear(body) {
    const message = reader(body);
    if (message.has(3)) {
      this.end(errorOf(message.bytes(3)));
      return;
    }
    const answer = reader(message.bytes(1));
    const call = this.#calls.get(answer.integer(1));
    this.#calls.delete(answer.integer(1));
    if (answer.has(3)) call?.reject(errorOf(answer.bytes(3)));
    else call?.resolve(answer.bytes(2));
  }

  /** @param {Error} error */
  end(error) {
    for (const { reject } of this.#calls.values()) reject(error);
    this.#calls.clear();
  }

  /**
   * @param {number} number
   * @param {Uint8Array[]} request
   */
  async #call(number, request) {
    this.#last += 1n;
    const id = this.#last;
    const call = concat([
      field(1, id),
      field(2, field(number, request)),
      field(3, field(2, 'root')),
    ]);
    /** @type {Uint8Array} */
    const response = await new Promise((resolve, reject) => {
      this.#calls.set(id, { resolve, reject });
      this.#host.client(SESSION, field(1, call));
    });
    return reader(reader(response).bytes(number));
  }
}

/** @param {Uint8Array} message */
function errorOf(message) {
  const error = reader(message);
  return new EtcdError(Number(error.integer(1)), error.text(2));
}
