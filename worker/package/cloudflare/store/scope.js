// Confines a caller to its access, its prefix and its limits.
//
// The member gets a request that is built anew from the fields listed here, never the caller's text.
// So no other spelling of a field, and no field of a later etcd, passes unchecked.
//
// A lease belongs to the prefix for which it was granted. Its ID proves that, so nothing is stored:
// the lower half is a hash of the upper half, the prefix, and a secret of the store.

import { compare, endOfPrefix, toBase64, toBytes } from '../../client/bytes.js';
import { Code, EtcdError } from '../../client/error.js';
import { PRESENT } from '../../client/presence.js';
import { LEAVE } from '../../client/protocol.js';
import { concat } from '../../client/protobuf.js';
import { tooDeep } from '../../client/nesting.js';
import { TXN_DEPTH } from '../../generated/constants.js';
import { PROBES } from '../../http/routes.js';
import { ENDS_WITH_KEYS, REPLACES } from '../../client/ttl.js';
import { bytesOf, checkExpiry, fieldOf, leaseId, parseRequest } from './calls.js';
import { checkSize } from './limits.js';

/** @import { Answer, Caller } from './calls.js' */
/** @import { Rates } from './limits.js' */

/**
 * The deepest nesting that is rebuilt. The member checks the exact limit.
 */
const DEPTH_MAX = TXN_DEPTH + 2;
/** The most distinct leases in one request. */
const LEASES_MAX = 128;
const TIME_TO_LIVE = /\/lease\/timetolive$/;

const RANGE = [
  'limit',
  'revision',
  'sort_order',
  'sort_target',
  'serializable',
  'keys_only',
  'count_only',
  'min_mod_revision',
  'max_mod_revision',
  'min_create_revision',
  'max_create_revision',
];
const PUT = ['value', 'prev_kv', 'ignore_value', 'ignore_lease', 'ttl'];
const COMPARE = [
  'result',
  'target',
  'version',
  'create_revision',
  'mod_revision',
  'value',
  'lease',
];
const PRESENCE = ['value', 'id', 'resumes'];
const WATCH = ['start_revision', 'progress_notify', 'filters', 'prev_kv', 'watch_id', 'fragment'];

/** @param {string} reason */
export const denied = (reason) =>
  new EtcdError(Code.PermissionDenied, `etcdserver: permission denied: ${reason}`);

/** @param {any} message @param {string[]} names */
const pick = (message, names) =>
  Object.fromEntries(names.map((name) => [name, fieldOf(message, name)]));

/** @param {any} message @param {string} name @param {(part: any) => object} rebuild */
function part(message, name, rebuild) {
  const value = fieldOf(message, name);
  return value === undefined ? {} : { [name]: rebuild(value) };
}

/** @param {any} message @param {string} name @param {(part: any) => object} rebuild */
const list = (message, name, rebuild) =>
  part(message, name, (items) => {
    if (!Array.isArray(items)) throw new EtcdError(Code.InvalidArgument, `${name} is not a list`);
    return items.map((item) => rebuild(item ?? {}));
  });

/** Rebuilds one request from its known fields, and collects its leases. */
class Rebuilder {
  /** @type {Set<bigint>} */
  leases = new Set();
  writes = false;
  /**
   * The prefixes of the keys that may be written.
   *
   * @type {Uint8Array[]}
   */
  #writable;
  /** @type {Uint8Array[]} */
  #readable;
  #mayWrite;
  #limits;

  /** @param {Partial<Caller>} caller */
  constructor({ prefix = '', readPrefix = prefix, access, limits }) {
    this.#writable = [toBytes(prefix)];
    this.#readable = [...new Set([prefix, readPrefix])].map(toBytes);
    this.#mayWrite = access === 'write';
    this.#limits = limits;
  }

  /** @param {string} path @param {any} message @returns {Record<string, unknown>} */
  request(path, message) {
    switch (path.replace('/kv/lease/', '/lease/')) {
      case '/v3/kv/range':
        return this.#range(message);
      case '/v3/kv/put':
        return this.#put(message);
      case '/v3/kv/deleterange':
        return this.#delete(message);
      case '/v3/kv/txn':
        return this.#txn(message, 0);
      case '/v3/watch':
        return {
          ...part(message, 'create_request', (create) => ({
            ...this.#keys(create, this.#readable),
            ...pick(create, WATCH),
          })),
          ...part(message, 'cancel_request', (cancel) => pick(cancel, ['watch_id'])),
          ...part(message, 'progress_request', () => ({})),
        };
      case '/v3/lease/grant':
        if (leaseId(fieldOf(message, 'ID')) !== 0n)
          throw denied('a token cannot choose the ID of a lease');
        return this.#written(pick(message, ['TTL', ENDS_WITH_KEYS, REPLACES]));
      case '/v3/lease/revoke':
      case '/v3/lease/keepalive':
      case '/v3/lease/timetolive':
        return this.#written({ ID: this.#lease(message, 'ID'), ...pick(message, ['keys']) });
      case '/v3/lock/lock':
      case '/v3/election/campaign':
        return this.#written({
          name: this.#name(message, this.#writable),
          lease: this.#lease(message),
          ...pick(message, ['value']),
        });
      case '/v3/lock/unlock':
        return this.#written({ key: this.#key(message) });
      case '/v3/election/proclaim':
      case '/v3/election/resign':
        // Check the size of the key too, because a proclamation with the revision 0 creates it.
        checkSize(this.#limits, { key: fieldOf(fieldOf(message, 'leader') ?? {}, 'key') });
        return this.#written({
          ...part(message, 'leader', (leader) => ({
            key: this.#key(leader),
            lease: this.#lease(leader),
            ...pick(leader, ['name', 'rev']),
          })),
          ...pick(message, ['value']),
        });
      case '/v3/election/leader':
      case '/v3/election/observe':
        return { name: this.#name(message, this.#readable) };
      case PRESENT:
      case LEAVE:
        return this.#written({ key: this.#key(message), ...pick(message, PRESENCE) });
      default:
        throw denied("this call needs the access 'admin'");
    }
  }

  /** @param {any} message */
  #range(message) {
    return { ...this.#keys(message, this.#readable), ...pick(message, RANGE) };
  }

  /** @param {any} message */
  #put(message) {
    return this.#written({
      key: this.#key(message),
      lease: this.#lease(message),
      ...pick(message, PUT),
    });
  }

  /** @param {any} message */
  #delete(message) {
    return this.#written({ ...this.#keys(message, this.#writable), ...pick(message, ['prev_kv']) });
  }

  /** @param {any} message @param {number} depth @returns {Record<string, unknown>} */
  #txn(message, depth) {
    if (depth > DEPTH_MAX) throw tooDeep();
    const operation = (/** @type {any} */ one) => ({
      ...part(one, 'request_range', (range) => this.#range(range)),
      ...part(one, 'request_put', (put) => this.#put(put)),
      ...part(one, 'request_delete_range', (range) => this.#delete(range)),
      ...part(one, 'request_txn', (txn) => this.#txn(txn, depth + 1)),
    });
    return {
      ...list(message, 'compare', (one) => ({
        ...this.#keys(one, this.#readable),
        ...pick(one, COMPARE),
      })),
      ...list(message, 'success', operation),
      ...list(message, 'failure', operation),
    };
  }

  /** @param {Record<string, unknown>} request */
  #written(request) {
    if (!this.#mayWrite) throw denied('the token is for reading');
    checkSize(this.#limits, request);
    this.writes = true;
    return request;
  }

  /**
   * Returns the range of a request. Throws unless it lies within one of the prefixes.
   *
   * @param {any} message
   * @param {Uint8Array[]} prefixes
   */
  #keys(message, prefixes) {
    const [key, end] = [bytesOf(fieldOf(message, 'key')), bytesOf(fieldOf(message, 'range_end'))];
    if (!prefixes.some((prefix) => startsWith(key, prefix) && endsWithin(end, prefix)))
      throw outside(prefixes);
    return { key: toBase64(key), range_end: toBase64(end) };
  }

  /**
   * Returns the key of a request. Throws unless the caller may write it.
   *
   * @param {any} message
   */
  #key(message) {
    return this.#keys({ key: fieldOf(message, 'key') }, this.#writable).key;
  }

  /**
   * Returns the name of a lock or an election. Throws unless its keys, which begin with the name
   * and a slash, lie within one of the prefixes.
   *
   * @param {any} message
   * @param {Uint8Array[]} prefixes
   */
  #name(message, prefixes) {
    const name = bytesOf(fieldOf(message, 'name'));
    this.#keys({ key: toBase64(concat([name, toBytes('/')])) }, prefixes);
    return toBase64(name);
  }

  /** @param {any} message */
  #lease(message, name = 'lease') {
    const id = leaseId(fieldOf(message, name));
    if (id !== 0n && this.leases.add(id).size > LEASES_MAX)
      throw denied(`a request has at most ${LEASES_MAX} leases`);
    return `${id}`;
  }
}

/** @param {Uint8Array} key @param {Uint8Array} prefix */
const startsWith = (key, prefix) => compare(key.subarray(0, prefix.length), prefix) === 0;

/** @param {Uint8Array} end */
const isEndless = (end) => end.length === 1 && end[0] === 0;

/** @param {Uint8Array} end @param {Uint8Array} prefix */
function endsWithin(end, prefix) {
  const limit = endOfPrefix(prefix);
  return isEndless(limit) || (!isEndless(end) && compare(end, limit) <= 0);
}

/** @param {Uint8Array[]} prefixes */
function outside(prefixes) {
  const names = prefixes.map((prefix) => JSON.stringify(new TextDecoder().decode(prefix)));
  return denied(`the token is for the keys that begin with ${names.join(' or ')}`);
}

/**
 * Normalizes a write to one spelling of each field, so that the rule and the member read it in the
 * same way.
 *
 * @param {string} path
 * @param {string} body
 * @returns {Record<string, any>}
 */
export function canonical(path, body) {
  const request = new Rebuilder({ access: 'write' }).request(path, parseRequest(body));
  return JSON.parse(JSON.stringify(request), (name, field) => {
    if (name === 'value') return toBase64(bytesOf(field));
    if (!name.startsWith('ignore_') || typeof field === 'boolean') return field;
    throw new EtcdError(Code.InvalidArgument, `${name} is true or false`);
  });
}

/**
 * The ID of a lease of this prefix.
 *
 * @param {bigint} upper 31 bits
 * @param {string} prefix
 * @param {string} secret
 */
async function ownedLease(upper, prefix, secret) {
  const hash = await crypto.subtle.digest(
    'SHA-256',
    new TextEncoder().encode(`${secret} ${upper} ${prefix}`),
  );
  return (upper << 32n) | BigInt(new DataView(hash).getUint32(0));
}

/**
 * Returns the request that the member gets, or throws if the caller may not make it.
 *
 * @param {Caller} caller
 * @param {string} path
 * @param {string} body
 * @param {string} secret
 * @param {Rates} rates
 */
export async function confineRequest(caller, path, body, secret, rates) {
  checkExpiry(caller);
  if (caller.access === 'admin') return body;
  if (PROBES.includes(path)) return '';
  const { prefix = '' } = caller;
  const rebuilder = new Rebuilder(caller);
  const request = rebuilder.request(path, parseRequest(body));
  for (const id of rebuilder.leases) {
    if (id !== (await ownedLease(id >> 32n, prefix, secret)))
      throw denied('the lease was not granted for this prefix');
  }
  if (rebuilder.writes) rates.charge(caller.limits, path, request);
  if (path === '/v3/lease/grant') {
    const [random] = crypto.getRandomValues(new Uint32Array(1));
    request.ID = `${await ownedLease(BigInt(random >>> 1), prefix, secret)}`;
  }
  return JSON.stringify(request);
}

/**
 * Removes the keys outside the caller's prefix from the answer to `TimeToLive`. The Worker may have
 * attached any key to the caller's lease.
 *
 * @param {Caller} caller
 * @param {string} path
 * @param {Answer} answer
 */
export function confineAnswer({ prefix }, path, { code, text }) {
  if (!prefix || code !== 0 || !TIME_TO_LIVE.test(path)) return { code, text };
  const lease = JSON.parse(text);
  lease.keys &&= lease.keys.filter((/** @type {string} */ key) =>
    startsWith(bytesOf(key), toBytes(prefix)),
  );
  return { code, text: JSON.stringify(lease) };
}
