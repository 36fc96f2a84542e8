// A namespace for the messages of `call`, which are in etcd's JSON. As in etcd's own client, the prefix
// is added to the keys in requests, and removed from the keys in answers.
//
//   put color ──► put app/color          color = red ◄── app/color = red

import { fromBase64 } from './bytes.js';
import { keyOf, prefixed, prefixedEnd } from './keys.js';

/** @import { Key } from './keys.js' */

const HAS_KEYS = /^\/v3\/(kv\/(range|put|deleterange|txn)|watch|kvorum\/(present|leave))$/;

/** @param {Key} namespace @param {string} path @param {object} request */
export function addPrefixes(namespace, path, request) {
  if (!namespace || !HAS_KEYS.test(path)) return request;
  return mapStrings(request, (name, text) => {
    if (!['key', 'range_end', 'rangeEnd'].includes(name)) return text;
    return btoa((name === 'key' ? prefixed : prefixedEnd)(namespace, keyOf(fromBase64(text))));
  });
}

/** @param {Key} namespace @param {string} path @param {object} answer */
export function stripPrefixes(namespace, path, answer) {
  if (!namespace || !HAS_KEYS.test(path)) return answer;
  return mapStrings(answer, (name, text) =>
    name === 'key' ? btoa(atob(text).slice(namespace.length)) : text,
  );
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
