// Seeded messages for a store's socket: valid ones, ones with wrong fields, and damaged text.

import { seededRandom } from '../../worker/package/client/time.js';

/** The keys that exist beforehand. Most of them are at the edges of the prefixes `a/` and `r/`. */
export const KEYS = ['\0', 'a', 'a.', 'a/', 'a/1', 'a/2', 'a0', 'b/1', 'r', 'r/1', 'r0', 'z'];

/** A longer message is cut, so that no limit of size closes the socket. */
const MESSAGE_BYTES = 500_000;
const ODD = [
  ...[null, true, false, 0, 1, -1, 0.5, 2 ** 31, 2 ** 53 - 1, 2 ** 63, 1e300],
  ...['', '"', '-1', '9223372036854775807', '-9223372036854775808', '\ud800', 'A'.repeat(20_000)],
  ...[[], [null], [[]], {}, { toString: 1 }, { length: 1e9 }],
];
const FIELDS = [
  ...['key', 'range_end', 'rangeEnd', 'lease', 'ttl', 'ignore_value', 'ignore_lease', 'filters'],
  ...['cancel', 'paced', 'kvorum_write', 'kvorum_increment', '__proto__', 'constructor'],
];

export class Messages {
  #random;
  #leases;
  #id = 0;

  /** `leases` has the IDs that requests name. */
  constructor(seed, leases) {
    this.#random = seededRandom(`${seed}`);
    this.#leases = leases;
  }

  below(limit) {
    return Math.floor(this.#random() * limit);
  }

  pick(list) {
    return list[this.below(list.length)];
  }

  greeting() {
    return this.#text({ session: `${this.below(1000)}`, pieces: true }, 10);
  }

  requests() {
    const requests = Array.from({ length: 1 + this.below(4) }, () => this.#request());
    return this.#text(requests, 10).slice(0, MESSAGE_BYTES);
  }

  #request() {
    const earlier = Math.max(1, this.#id - this.below(20));
    if (this.below(15) === 0) return { cancel: earlier };
    const [path, body] = this.#call();
    return {
      id: this.below(15) === 0 ? earlier : ++this.#id,
      path: `/v3/${this.below(20) === 0 ? this.#call()[0] : path}`,
      body: String(this.#text(body, 4)),
      until: 2 ** 50,
      acked: earlier,
    };
  }

  #call() {
    const [put, range, ID] = [this.#put(), this.#range(), this.pick(this.#leases)];
    const { key, value } = put;
    const leader = { name: key, key, rev: this.below(15), lease: ID };
    const presence = { key, value, id: `${this.below(3)}`, resumes: this.below(2) === 0 };
    const write = this.pick([{ key, value, ttl: 60 }, this.#txn(1)]);
    return this.pick([
      ['kv/put', put],
      ['kv/range', { ...range, revision: this.pick([0, 0, 5]), limit: this.below(9) }],
      ['kv/deleterange', { ...range, prev_kv: true }],
      ['kv/txn', this.#txn(2)],
      ['kv/txn', { kvorum_increment: { key, by: 1, ttl: this.pick([undefined, 60]) } }],
      ['watch', { create_request: { ...range, start_revision: this.below(20), prev_kv: true } }],
      ['lease/grant', { TTL: 60, kvorum_ends_with_keys: true, kvorum_write: write }],
      ['lease/grant', { TTL: 60, kvorum_ends_with_keys: true, kvorum_replaces: true }],
      [`lease/${this.pick(['revoke', 'keepalive', 'timetolive'])}`, { ID, keys: true }],
      [`election/${this.pick(['proclaim', 'resign'])}`, { leader, value }],
      ['lock/lock', { name: key, lease: ID }],
      ['kvorum/present', presence],
      [this.pick(['kvorum/leave', 'kvorum/socket', 'lock/unlock']), presence],
      [this.pick(['kv/compaction', 'auth/enable', 'maintenance/snapshot']), { revision: 5 }],
    ]);
  }

  #key() {
    return btoa(this.pick(this.below(4) === 0 ? KEYS : ['a/', 'a/1', 'a/2', 'r/1']));
  }

  #range() {
    return { key: this.#key(), range_end: btoa(this.pick(['', 'a0', this.pick(KEYS)])) };
  }

  #put() {
    const lease = this.below(4) === 0 ? this.pick(this.#leases) : undefined;
    return { key: this.#key(), value: btoa(this.pick(['', '1', '7', '!'])), lease, prev_kv: true };
  }

  #txn(depth) {
    const operation = () =>
      this.pick([
        { request_put: { ...this.#put(), ttl: this.pick([undefined, 60]) } },
        { request_range: this.#range() },
        { request_delete_range: { ...this.#range(), prev_kv: true } },
        { request_txn: depth > 0 ? this.#txn(depth - 1) : {} },
      ]);
    const compare = [{ ...this.#range(), target: 'VERSION', version: this.below(2) }];
    return { compare, success: [operation()], failure: [operation()] };
  }

  /** One in `rarity` values gets a wrong field, and half as many get damaged bytes. */
  #text(value, rarity) {
    const text = JSON.stringify(this.below(rarity) === 0 ? this.#mutated(value) : value);
    if (this.below(2 * rarity) > 0) return text;
    const [bytes, at] = [Buffer.from(text), this.below(text.length)];
    const inserted = this.pick([[], [this.below(256)], '"', '\\', '],"list":[', '['.repeat(9999)]);
    const rest = this.pick([at, at + 1, this.below(text.length), bytes.length]);
    return Buffer.concat([bytes.subarray(0, at), Buffer.from(inserted), bytes.subarray(rest)]);
  }

  #mutated(value) {
    if (Object(value) !== value || this.below(10) === 0)
      return this.below(4) === 0 ? this.#key() : this.pick(ODD);
    if (Array.isArray(value)) {
      if (this.below(20) === 0) return Array(this.pick([129, 201])).fill(value[0]);
      return value.with(-1, this.#mutated(value.at(-1)));
    }
    const name = this.pick(this.below(4) === 0 ? FIELDS : Object.keys(value));
    return { ...value, [name]: this.below(8) === 0 ? undefined : this.#mutated(value[name]) };
  }
}
