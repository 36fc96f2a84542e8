// Wraps a transport (the type `Way`) and confines it to a key prefix. As in etcd's own client, the
// prefix is added to the keys in requests, and removed from the keys in answers.
//
//   put color ──► put app/color          color = red ◄── app/color = red

import { endOfPrefix, fromBase64, toBase64, toBytes } from './bytes.js';
import { concat } from './protobuf.js';

/** @typedef {import('./way.js').Way} Way */

// The calls whose keys get the prefix. A grant may carry a write: see ttl.js.
const HAS_KEYS =
  /^\/v3\/(kv\/(range|put|deleterange|txn)|lease\/grant|watch|kvorum\/(present|leave))$/;
// The byte 0 in base64. As the end of a range, it means that the range has no end.
const NO_END = 'AA==';

/** @implements {Way} */
export class Namespace {
  #transport;
  #prefix;

  /**
   * @param {Way} transport
   * @param {import('../index.js').Data} prefix
   */
  constructor(transport, prefix) {
    this.#transport = transport;
    this.#prefix = toBytes(prefix);
  }

  get url() {
    return this.#transport.url;
  }

  get isStore() {
    return this.#transport.isStore;
  }

  /** The prefix with those of the namespaces around this one. @returns {Uint8Array} */
  get fullPrefix() {
    const outer = this.#transport;
    return outer instanceof Namespace ? concat([outer.fullPrefix, this.#prefix]) : this.#prefix;
  }

  /** A request with its keys as the server gets them. @param {object} request @returns {any} */
  withFullKeys(request) {
    const [outer, prefixed] = [this.#transport, this.#addPrefixes(request)];
    return outer instanceof Namespace ? outer.withFullKeys(prefixed) : prefixed;
  }

  /** @type {Way['call']} */
  async call(path, request, ...args) {
    if (!HAS_KEYS.test(path)) return this.#transport.call(path, request, ...args);
    const answer = await this.#transport.call(path, this.#addPrefixes(request), ...args);
    return this.#stripPrefixes(answer);
  }

  /** @type {Way['stream']} */
  stream(path, request, { hear, lost }, ...args) {
    if (!HAS_KEYS.test(path)) return this.#transport.stream(path, request, { hear, lost }, ...args);
    const onAnswer = (/** @type {object} */ answer) => hear(this.#stripPrefixes(answer));
    const prefixed = this.#addPrefixes(request);
    return this.#transport.stream(path, prefixed, { hear: onAnswer, lost }, ...args);
  }

  /** @param {number} delta */
  hold(delta) {
    this.#transport.hold(delta);
  }

  // The underlying transport stays open, because other clients may share it.
  async close() {}

  /**
   * Adds the prefix to the keys in a request or a part of it.
   *
   * @param {any} part
   * @returns {any}
   */
  #addPrefixes(part) {
    return mapStrings(part, (name, text) => {
      if (name === 'key') return this.#prefixed(text);
      if (name !== 'range_end' && name !== 'rangeEnd') return text;
      return text === NO_END ? toBase64(endOfPrefix(this.#prefix)) : this.#prefixed(text);
    });
  }

  /**
   * Removes the prefix from the keys in an answer or a part of it.
   *
   * @param {any} part
   * @returns {any}
   */
  #stripPrefixes(part) {
    return mapStrings(part, (name, text) =>
      name === 'key' ? toBase64(fromBase64(text).subarray(this.#prefix.length)) : text,
    );
  }

  /** @param {string} key */
  #prefixed(key) {
    // An empty key is not changed, so that etcd refuses it.
    if (key === '') return key;
    return toBase64(concat([this.#prefix, fromBase64(key)]));
  }
}

/**
 * Deep-copies a JSON message, passing each string field through `change`.
 *
 * @param {any} part
 * @param {(name: string, text: string) => string} change
 * @returns {any}
 */
function mapStrings(part, change) {
  if (Array.isArray(part)) return part.map((item) => mapStrings(item, change));
  if (part === null || typeof part !== 'object') return part;
  return Object.fromEntries(
    Object.entries(part).map(([name, value]) => [
      name,
      typeof value === 'string' ? change(name, value) : mapStrings(value, change),
    ]),
  );
}
