// Gives a client URL to the members that have none: clients reach them through this process. Some
// clients, such as Patroni, connect only to the URLs in the member list.

/// <reference types="node" />

const LENGTH_DELIMITED = 2;
// The fields `MemberListResponse.members`, `Member.name` and `Member.clientURLs`.
const [MEMBERS, NAME, CLIENT_URLS] = [2, 2, 4];

/**
 * Adds the URL to each started member without one.
 *
 * @param {Uint8Array | { members?: Array<{ name?: string, clientURLs?: string[] }> }} list a
 *   `MemberListResponse`, in protobuf or in JSON
 * @param {string} url
 */
export function withClientUrl(list, url) {
  if (!(list instanceof Uint8Array)) {
    for (const member of list.members ?? []) if (member.name) member.clientURLs ??= [url];
    return list;
  }
  return Buffer.concat(fields(list).map(({ number, value, whole }) => {
    const numbers = number === MEMBERS ? fields(value).map((inner) => inner.number) : [];
    if (!numbers.includes(NAME) || numbers.includes(CLIENT_URLS)) return whole;
    return field(MEMBERS, Buffer.concat([value, field(CLIENT_URLS, Buffer.from(url))]));
  }));
}

/**
 * Splits a protobuf message whose fields are varints, or delimited by a length.
 *
 * @param {Uint8Array} message
 */
function fields(message) {
  const all = [];
  let at = 0;
  const varint = () => {
    let value = 0;
    for (let weight = 1, more = true; more; weight *= 128, at += 1) {
      value += (message[at] % 128) * weight;
      more = message[at] >= 128;
    }
    return value;
  };
  while (at < message.length) {
    const [start, tag, first] = [at, varint(), varint()];
    const value = message.subarray(at, at + (tag % 8 === LENGTH_DELIMITED ? first : 0));
    at += value.length;
    all.push({ number: Math.floor(tag / 8), value, whole: message.subarray(start, at) });
  }
  return all;
}

/**
 * Encodes a field that is delimited by its length.
 *
 * @param {number} number
 * @param {Uint8Array} value
 */
function field(number, value) {
  const head = [number * 8 + LENGTH_DELIMITED];
  let rest = value.length;
  for (; rest >= 128; rest = Math.floor(rest / 128)) head.push(128 + (rest % 128));
  return Buffer.concat([Buffer.from([...head, rest]), value]);
}
